//! Estimates the memory of decoded JSON, without decoding it.

/// The first node of an object's B-tree, which has room for eleven fields.
const OBJECT_BYTES: usize = 640;
/// The first buffer of a list, which has room for four items.
const LIST_BYTES: usize = 144;
/// A further field or item, in a node or buffer that is half empty.
const MEMBER_BYTES: usize = 112;
/// What the allocator adds to the bytes of a string.
const STRING_BYTES: usize = 32;

/// The most memory that this text needs as a [`serde_json::Value`]. That is up to 135 times its size.
pub fn tree_bytes(mut json: &[u8]) -> usize {
    let mut bytes = 0;
    while let Some((first, rest)) = json.split_first() {
        json = rest;
        bytes += match first {
            b'{' => OBJECT_BYTES,
            b'[' => LIST_BYTES,
            b',' => MEMBER_BYTES,
            b'"' => {
                json = after_string(rest);
                STRING_BYTES + rest.len() - json.len()
            }
            _ => 0,
        };
    }
    bytes
}

/// What follows the string whose content begins here.
fn after_string(mut json: &[u8]) -> &[u8] {
    while let Some(at) = memchr::memchr2(b'"', b'\\', json) {
        if json[at] == b'"' {
            return &json[at + 1..];
        }
        json = json.get(at + 2..).unwrap_or_default();
    }
    &[]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn structure_counts_only_outside_of_strings() {
        let text = br#"["{[,\"{\\"]"#;
        assert_eq!(tree_bytes(text), LIST_BYTES + STRING_BYTES + 9);
        let objects = format!("[{}0]", r#"{"":0},"#.repeat(1_000));
        assert!(tree_bytes(objects.as_bytes()) > 100 * objects.len());
        assert_eq!(tree_bytes(br#""\"#), STRING_BYTES + 1);
    }
}
