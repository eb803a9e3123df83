//! Paging for listings of queue URLs.

use std::sync::Arc;

use levada_broker::Queue;
use levada_host::pagination;
use levada_types::limits::LIST_RESULTS_MAX;

use super::context::Context;
use crate::codec::SqsError;
use crate::codec::paging::{decode_token, encode_token};

/// One page of a listing by name.
#[derive(Debug)]
pub(super) struct Page {
    after: Option<String>,
    queues_max: usize,
    is_paged: bool,
}

impl Page {
    /// Parses the paging parameters. Without `MaxResults`, the page has the maximum size and no next token.
    pub(super) fn new(
        max_results: Option<i64>,
        next_token: Option<&str>,
    ) -> Result<Self, SqsError> {
        let max = LIST_RESULTS_MAX as usize;
        Ok(Self {
            after: next_token
                .filter(|token| !token.is_empty())
                .map(decode_token)
                .transpose()?,
            queues_max: max_results
                .and_then(|n| usize::try_from(n).ok())
                .unwrap_or(max)
                .min(max),
            is_paged: max_results.is_some(),
        })
    }

    /// The name after which the page starts.
    pub(super) fn after(&self) -> Option<&str> {
        self.after.as_deref()
    }

    /// The number of queues to fetch: one more than the page size, to detect whether there is another page.
    pub(super) fn fetch_limit(&self) -> usize {
        self.queues_max + 1
    }

    /// The page's URLs and the token of the next page.
    pub(super) fn finish(
        self,
        cx: &Context<'_>,
        mut queues: Vec<Arc<Queue>>,
    ) -> (Vec<String>, Option<String>) {
        let token = pagination::truncate(&mut queues, self.queues_max, |queue| {
            encode_token(queue.name.as_str())
        })
        .filter(|_| self.is_paged);
        (queues.iter().map(|queue| cx.url(queue)).collect(), token)
    }
}
