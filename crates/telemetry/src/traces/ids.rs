//! Decodes trace and span IDs, which are hexadecimal, or base64 in the JSON that protobuf libraries write.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use sim_core::rng::{hash_name, hash_words};

use super::Link;
use crate::input::Node;

/// Decodes a hexadecimal or base64 trace or span ID. A missing ID gives 0, and any other text is hashed to 64 bits.
pub(super) fn decode(id: Node<'_>) -> u128 {
    hexadecimal(id.scalar()).unwrap_or_else(|| {
        let text = id.text();
        base64(&text).unwrap_or_else(|| hash_name(&text).into())
    })
}

pub(super) fn span_id(id: Node<'_>) -> u64 {
    let id = decode(id);
    id as u64 ^ (id >> 64) as u64
}

pub(super) fn trace_hash(id: u128) -> u64 {
    hash_words(&[1, (id >> 64) as u64, id as u64])
}

/// A reference to a span; `None` if its ID is 0.
pub(super) fn link(trace: u128, id: Node<'_>) -> Option<Link> {
    Some(Link { trace: trace_hash(trace), id: span_id(id) }).filter(|link| link.id != 0)
}

fn hexadecimal(digits: &[u8]) -> Option<u128> {
    let digits = (digits.len() <= 32).then_some(digits)?;
    let half = |digits: &[u8]| {
        digits.iter().try_fold(0, |value, digit| Some(value << 4 | u64::from(char::from(*digit).to_digit(16)?)))
    };
    let (high, low) = digits.split_at(digits.len().saturating_sub(16));
    Some(u128::from(half(high)?) << 64 | u128::from(half(low)?))
}

/// Decodes an ID of 8 or 16 bytes from standard or URL-safe base64.
fn base64(text: &str) -> Option<u128> {
    let mut bytes = [0; 18];
    let digits = text.trim_end_matches('=');
    let length =
        [STANDARD_NO_PAD, URL_SAFE_NO_PAD].iter().find_map(|engine| engine.decode_slice(digits, &mut bytes).ok())?;
    matches!(length, 8 | 16).then(|| bytes[..length].iter().fold(0, |value, byte| value << 8 | u128::from(*byte)))
}
