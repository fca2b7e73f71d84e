//! Delays span ingestion at startup until the process has a usable view (its copy of the control plane's settings).

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use takt_control_wire::takt::admin::v1::Resource;
use takt_control_wire::takt::admin::v1::row::Row;
use takt_control_wire::takt::control::v1::{NodeRow, node_row};
use takt_follower::{FirstViewGate, FollowerHandle};
use takt_kit::Problem;
use tokio::time::{Instant, sleep, timeout};

use super::{ServerBuilder, wiring};

const CHECK_EVERY: Duration = Duration::from_millis(10);
/// How long a process may wait for its first copy of the settings (view) before it reports a problem.
const REPORT_AFTER: Duration = Duration::from_secs(10);
/// How long a process without a port for other nodes delays its startup to wait for its first copy of the settings.
const STARTUP_WAIT: Duration = Duration::from_secs(3);
const PROBLEM: &str = "no_view";

impl ServerBuilder<'_> {
    /// Makes span ingestion wait until this process has a usable copy of the control plane's settings (a view). Call
    /// this before serving the port for other nodes.
    pub(super) async fn pause_ingestion_until_synced(&mut self, following: &FollowerHandle) {
        let (status, settings) = (following.status(), self.settings);
        let is_alone = settings.cluster.is_none();
        if status.confirmed_at.is_some() && (is_alone || status.revision.0 > 0) {
            return;
        }
        let (first_view, tasks) = (FirstViewGate::pending(), self.stages.control.clone());
        self.stages.pipeline.first_view = first_view.clone();
        let (following, problems) = (following.clone(), self.problems.clone());
        let (node, incarnation) = (wiring::node_name(settings).to_owned(), self.started.0);
        let problem = not_joined_problem(&node);
        let is_anonymous = is_alone || wiring::node_roles(settings).is_empty();
        let incarnation = (!is_anonymous).then_some(incarnation);
        let is_current = move || {
            let is_confirmed = following.status().confirmed_at.is_some();
            let view = following.view().load();
            is_confirmed
                && has_current_incarnation(view.rows.get(Resource::Node, "", &node), incarnation)
        };
        let (waiting, began) = (first_view.clone(), Instant::now());
        self.stages.control.spawn("first_view", async move {
            while !is_current() {
                if tasks.is_stopped() {
                    return Ok::<_, Infallible>(());
                }
                if began.elapsed() >= REPORT_AFTER {
                    problems.set(PROBLEM, Some(problem.clone()));
                }
                sleep(CHECK_EVERY).await;
            }
            problems.set(PROBLEM, None);
            waiting.set_received();
            Ok(())
        });
        // A client that connects as soon as the ports are open should not have to retry.
        if settings.control.nodes.listen.is_none() {
            let _still_pending = timeout(STARTUP_WAIT, first_view.wait(&self.stages.control)).await;
        }
    }
}

/// Whether this node's entry in the view (the local copy of the settings) was written since this process started. That
/// proves that the view is recent. A confirmation by the control plane does not, because a lagging replica also
/// confirms outdated views.
///
/// `row` is the encoded entry. `incarnation` is the process's start time, which the entry must have. It is `None` for a
/// process that needs no entry, and the result is then `true`.
fn has_current_incarnation(row: Option<&Bytes>, incarnation: Option<u64>) -> bool {
    incarnation.is_none() || row.and_then(incarnation_of) == incarnation
}

fn incarnation_of(row: &Bytes) -> Option<u64> {
    let node_row::Row::Shown(shown) = NodeRow::decode(row.clone()).ok()?.row? else {
        return None;
    };
    match shown.row? {
        Row::Node(node) => Some(node.incarnation),
        _ => None,
    }
}

fn not_joined_problem(node: &str) -> Problem {
    Problem::critical(
        format!("Process `{node}` has not joined its control plane"),
        "The process has no saved copy of tenants, limits and sampling policies, so it accepts no spans. Check that the control \
         plane is running, and check `control.tls`, `control.addresses` and `control.advertise_address`.",
    )
}

#[cfg(test)]
mod tests {
    use takt_control_wire::takt::admin::v1 as admin;

    use super::*;

    #[test]
    fn the_first_view_in_a_cluster_must_list_this_run_of_the_process() {
        let row = Some(Row::Node(admin::Node {
            incarnation: 1,
            ..admin::Node::default()
        }));
        let row = Some(node_row::Row::Shown(admin::Row { row }));
        let first_run = Bytes::from(NodeRow { row }.encode_to_vec());
        assert!(has_current_incarnation(Some(&first_run), Some(1)));
        assert!(!has_current_incarnation(Some(&first_run), Some(2)));
        assert!(!has_current_incarnation(None, Some(1)));
        assert!(has_current_incarnation(None, None));
    }
}
