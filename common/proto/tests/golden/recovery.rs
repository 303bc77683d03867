//! The messages of a recovery.

use eggs_proto::generation::ClusterGeneration;
use eggs_proto::recovery::{
    LastKnown, LostProcess, NewGroup, ProcessSurvey, RecoveryPlan, RecoveryStep, ReplicaSurvey,
};
use eggs_proto::registry::HealthReport;
use eggs_proto::{ClusterMap, GroupId, NodeId, ProcessRole, Time};
use expect_test::expect;

use crate::{bytes_of, hex};

const NODE: NodeId = NodeId::new(ProcessRole::Registry, 1);
const GENERATION: ClusterGeneration = ClusterGeneration {
    era: 2,
    recoveries: 3,
    tag: 4,
};

pub fn plan() -> RecoveryPlan {
    RecoveryPlan {
        generation: GENERATION,
        time: Time(5),
        groups: vec![NewGroup {
            group: GroupId(6),
            founder: NODE,
            term: 7,
            voters: vec![NODE],
        }],
        lost: vec![LostProcess {
            node: NODE,
            groups: vec![GroupId(8)],
        }],
    }
}

pub fn survey() -> ProcessSurvey {
    ProcessSurvey {
        node: NODE,
        generation: GENERATION,
        replicas: vec![ReplicaSurvey {
            group: GroupId(5),
            last_entry: (6, 7),
            last_change: Some(Time(8)),
            voters: vec![vec![NODE]],
        }],
        heard: vec![NODE],
        present: vec![(NODE, "a:1".into())],
        unfinished: None,
    }
}

pub fn last_known() -> LastKnown {
    LastKnown {
        node: NODE,
        map: ClusterMap::default(),
        health: HealthReport::from_findings(Vec::new()),
    }
}

#[test]
fn recovery_steps_are_pinned() {
    let (node, address) = (NODE, "a:1".into());
    pin!(
        RecoveryStep[Present, Survey, Prepare, Finish],
        [
            RecoveryStep::Present { node, address },
            RecoveryStep::Survey,
            RecoveryStep::Prepare(plan()),
            RecoveryStep::Finish(GENERATION),
        ],
        expect![[r#"
            Present 000103613a31
            Survey 01
            Prepare 020203040501060107010101010108
            Finish 03020304
        "#]]
    );
}
