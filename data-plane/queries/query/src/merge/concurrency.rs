//! Limits the concurrent jobs of a search that may stop early, so that it wastes little work.

use crate::base::settings::Settings;

/// Returns the maximum number of concurrent jobs after `finished` jobs. A search starts with two, and adds two for each finished
/// job. It adds jobs more slowly if only a few more sources (`sources_to_fill`) should have the traces that it still lacks.
///
/// `is_single_node` says that the blocks are in a local directory, and that the process has no peers.
pub(super) fn search_concurrency(
    settings: &Settings,
    is_single_node: bool,
    finished: usize,
    sources_to_fill: Option<usize>,
) -> usize {
    let max = settings.concurrent_blocks.max(1);
    let expected = sources_to_fill.map_or(max, |it| it.max(2 + finished / 4));
    let count = max.min(2 + 2 * finished).min(expected);
    // Local jobs rarely wait for a read, so those that exceed the workers would only delay the newest stripes.
    match is_single_node && settings.queriers.is_empty() {
        true => count.min(settings.workers.max(2) + finished / 2),
        false => count,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_adds_local_jobs_more_slowly_than_remote_ones() {
        let limits = |settings: &Settings, is_single_node: bool| {
            [0, 1, 2, 4, 20]
                .map(|finished| search_concurrency(settings, is_single_node, finished, None))
        };
        let mut settings = Settings {
            concurrent_blocks: 8,
            workers: 2,
            ..Settings::default()
        };
        assert_eq!(limits(&settings, true), [2, 2, 3, 4, 8]);
        assert_eq!(limits(&settings, false), [2, 4, 6, 8, 8]);
        settings.queriers.push("querier".to_owned());
        assert_eq!(limits(&settings, true), [2, 4, 6, 8, 8]);
    }
}
