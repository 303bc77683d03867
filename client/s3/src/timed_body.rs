//! Limits the pauses within the body of each request: objects, XML documents and forms.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use s3s::{Body, HttpError, HttpResponse, StdError, s3_error as answer};
use tokio::time::{Sleep, sleep};

/// Each byte earns its sender this much time, so a trickle below 1 KB/s cannot hold a connection.
const BYTE_TIME: Duration = Duration::from_millis(1);

/// A body that fails if its reader waits too long for the next bytes.
struct TimedBody {
    body: Body,
    pause_max: Duration,
    /// How long the reader will still wait.
    allowance: Duration,
    /// Runs only while the reader waits, so a slow cluster does not count against the client.
    pause: Option<Pin<Box<Sleep>>>,
    has_expired: Arc<AtomicBool>,
}

/// Lets `serve` read a body. If the client pauses for `pause_max`, the answer is `RequestTimeout`.
/// s3s itself would report an internal error.
pub async fn limit_pauses<F: Future<Output = Result<HttpResponse, HttpError>>>(
    body: Body,
    pause_max: Duration,
    serve: impl FnOnce(Body) -> F,
) -> Result<HttpResponse, HttpError> {
    let has_expired = Arc::new(AtomicBool::new(false));
    let body = Body::http_body(TimedBody {
        body,
        pause_max,
        pause: None,
        allowance: pause_max,
        has_expired: has_expired.clone(),
    });
    let answer = serve(body).await;
    if !has_expired.load(Ordering::Relaxed) {
        return answer;
    }
    let refusal = answer!(
        RequestTimeout,
        "the body paused for too long: send it again"
    );
    let refusal = refusal.to_http_response();
    refusal.map_err(|error| HttpError::from_std_error(Box::new(error)))
}

impl hyper::body::Body for TimedBody {
    type Data = Bytes;
    type Error = StdError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, StdError>>> {
        if let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) {
            let left = self.pause.take().map_or(self.allowance, |it| {
                it.deadline() - tokio::time::Instant::now()
            });
            let bytes = frame
                .iter()
                .flatten()
                .find_map(Frame::data_ref)
                .map_or(0, Bytes::len);
            self.allowance = self.pause_max.min(left + BYTE_TIME * bytes as u32);
            return Poll::Ready(frame);
        }
        let allowance = self.allowance;
        let pause = self.pause.get_or_insert_with(|| Box::pin(sleep(allowance)));
        ready!(pause.as_mut().poll(context));
        self.has_expired.store(true, Ordering::Relaxed);
        Poll::Ready(Some(Err(io::Error::from(io::ErrorKind::TimedOut).into())))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use futures::{StreamExt as _, stream};
    use s3s::dto::StreamingBlob;

    use super::*;

    async fn echo(body: Body) -> String {
        let serve = |mut body: Body| async move {
            let bytes = body.store_all_limited(100).await.unwrap_or_default();
            Ok(HttpResponse::new(bytes.into()))
        };
        let answer = limit_pauses(body, Duration::from_millis(100), serve)
            .await
            .unwrap();
        String::from_utf8_lossy(&answer.body().bytes().unwrap()).into()
    }

    #[tokio::test]
    async fn only_a_body_that_pauses_or_trickles_times_out() {
        let begin = || stream::iter([io::Result::Ok(Bytes::from("<Delete>"))]);
        assert_eq!(echo(StreamingBlob::wrap(begin()).into()).await, "<Delete>");
        let stalled = StreamingBlob::wrap(begin().chain(stream::pending()));
        assert!(echo(stalled.into()).await.contains("RequestTimeout"));
        let trickle = stream::repeat(())
            .then(|()| sleep(Duration::from_millis(60)))
            .map(|()| io::Result::Ok(Bytes::from("x")));
        assert!(
            echo(StreamingBlob::wrap(trickle).into())
                .await
                .contains("RequestTimeout")
        );
    }
}
