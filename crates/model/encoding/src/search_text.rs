//! How clients and servers write a search as part of a filter.

use crate::json::text::push_json_string;

/// The text of a filter that is true of the events that match both `filter` and `search`. Servers of versions without
/// searches reject it.
pub fn filter_with_search(filter: Option<&str>, search: &str) -> String {
    let mut condition = b"search(".to_vec();
    push_json_string(search, &mut condition);
    let condition = String::from_utf8_lossy(&condition);
    match filter.filter(|filter| !filter.trim().is_empty()) {
        None => format!("{condition})"),
        // The filter may end with a comment. Adds no parentheses if possible, so that error columns match the input.
        Some(filter) if filter.contains("||") || filter.contains('?') => {
            format!("({filter}\n) && {condition})")
        }
        Some(filter) => format!("{filter}\n&& {condition})"),
    }
}
