//! Pagination. A token is the name or id of the last item on the previous page.

use levada_host::pagination;

/// The default and the largest page size.
const PAGE_ITEMS_MAX: u32 = 50;

/// Reduces `items` to the page that follows the item `after`, and returns the next token.
pub(super) fn paginate<T>(
    items: &mut Vec<T>,
    id: fn(&T) -> &String,
    after: Option<String>,
    limit: Option<u32>,
) -> Option<String> {
    if let Some(after) = after {
        let last = items.iter().position(|item| *id(item) == after);
        items.drain(..last.map_or(items.len(), |last| last + 1));
    }
    let limit = limit.unwrap_or(PAGE_ITEMS_MAX) as usize;
    pagination::truncate(items, limit, |last| id(last).clone())
}
