//! Work that takes longer than a request: it runs in the background, and the page shows its
//! progress.

use std::collections::VecDeque;
use std::sync::Arc;

use axum::Json;
use parking_lot::Mutex;
use serde::Serialize;

use crate::answer::ApiError;
use crate::now;
use crate::session::DashboardSession;

/// Most jobs that run at the same time.
const RUNNING_MAX: usize = 4;
/// The number of jobs to remember, including the running ones.
const KEPT_MAX: usize = 20;

/// Running and recent jobs of this process, the newest last.
#[derive(Default)]
pub(crate) struct JobList(Mutex<VecDeque<Arc<BackgroundJob>>>);

/// One job. It ends with its process.
pub(crate) struct BackgroundJob(Mutex<JobJson>);

#[derive(Clone, Default, Serialize)]
pub(crate) struct JobJson {
    what: String,
    started_ms: u64,
    /// `null` while it runs.
    ended_ms: Option<u64>,
    done: u64,
    failed: u64,
    first_error: Option<String>,
}

impl JobList {
    /// Adds a job, unless too many are running.
    pub(crate) fn start_job(&self, what: String) -> Result<Arc<BackgroundJob>, ApiError> {
        let mut jobs = self.0.lock();
        if jobs.iter().filter(|job| job.is_running()).count() >= RUNNING_MAX {
            return Err(ApiError::busy());
        }
        if jobs.len() >= KEPT_MAX
            && let Some(oldest) = jobs.iter().position(|job| !job.is_running())
        {
            jobs.remove(oldest);
        }
        let job = Arc::new(BackgroundJob(Mutex::new(JobJson {
            what,
            started_ms: now().0,
            ..JobJson::default()
        })));
        jobs.push_back(job.clone());
        Ok(job)
    }
}

impl BackgroundJob {
    pub(crate) fn count_step(&self, outcome: Result<(), String>) {
        let mut job = self.0.lock();
        if let Err(error) = outcome {
            job.failed += 1;
            job.first_error.get_or_insert(error);
        } else {
            job.done += 1;
        }
    }

    pub(crate) fn mark_ended(&self) {
        self.0.lock().ended_ms = Some(now().0);
    }

    fn is_running(&self) -> bool {
        self.0.lock().ended_ms.is_none()
    }

    pub(crate) fn to_json(&self) -> JobJson {
        self.0.lock().clone()
    }
}

/// `GET jobs`: running and recent jobs, the newest first.
pub(crate) async fn list_jobs(session: DashboardSession) -> Json<Vec<JobJson>> {
    let jobs = session.dashboard.jobs.0.lock();
    Json(jobs.iter().rev().map(|job| job.to_json()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_are_limited_and_remembered() {
        let jobs = JobList::default();
        let running: Vec<_> = (0..RUNNING_MAX)
            .map(|n| jobs.start_job(n.to_string()).unwrap())
            .collect();
        assert!(jobs.start_job("one too many".into()).is_err());
        running[0].count_step(Ok(()));
        running[0].count_step(Err("first".into()));
        running[0].count_step(Err("second".into()));
        running[0].mark_ended();
        let told = running[0].to_json();
        assert_eq!((told.done, told.failed), (1, 2));
        assert_eq!(told.first_error.as_deref(), Some("first"));
        for n in 0..2 * KEPT_MAX {
            jobs.start_job(n.to_string()).unwrap().mark_ended();
        }
        assert_eq!(jobs.0.lock().len(), KEPT_MAX);
        assert!(running[1..].iter().all(|job| job.is_running()));
    }
}
