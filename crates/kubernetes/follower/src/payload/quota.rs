//! The status of a ResourceQuota, which compares quantities.

use tidings_encoding::fields_of;

use super::json::Json;
use super::status::{MESSAGE_BYTES_MAX, Status};

/// The suffixes of quantities, each with its factor.
const UNITS: [(&str, f64); 11] = [
    ("m", 1e-3),
    ("k", 1e3),
    ("M", 1e6),
    ("G", 1e9),
    ("T", 1e12),
    ("P", 1e15),
    ("Ki", (1_u64 << 10) as f64),
    ("Mi", (1_u64 << 20) as f64),
    ("Gi", (1_u64 << 30) as f64),
    ("Ti", (1_u64 << 40) as f64),
    ("Pi", (1_u64 << 50) as f64),
];

pub(super) fn quota_status(status: Json<'_>) -> Status {
    let [hard, used] = status.pick(["hard", "used"]);
    let exhausted = fields_of(used.0).filter_map(|(name, amount)| {
        let [used, hard] = [Json(amount), hard.get(&name)].map(Json::text);
        is_exhausted(&used, &hard).then(|| format!("{name}: {used} of {hard}"))
    });
    let mut message = exhausted.collect::<Vec<_>>().join(", ");
    message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
    let state = if message.is_empty() {
        "Available"
    } else {
        "Exhausted"
    };
    Status {
        message,
        ..Status::new(state)
    }
}

/// Whether the use of a resource has reached its quota. A quota of 0 forbids the resource, and is not used up.
pub(super) fn is_exhausted(used: &str, hard: &str) -> bool {
    let amounts = quantity(used).zip(quantity(hard));
    amounts.is_some_and(|(used, hard)| used > 0.0 && used >= hard)
}

/// The value of a quantity such as `500m` or `2Gi`.
fn quantity(text: &str) -> Option<f64> {
    let unit = |(suffix, factor): &(&str, f64)| Some((text.strip_suffix(*suffix)?, *factor));
    let (number, factor) = UNITS.iter().find_map(unit).unwrap_or((text, 1.0));
    // Kubernetes counts in thousandths.
    Some((number.parse::<f64>().ok()? * factor * 1e3).round())
}
