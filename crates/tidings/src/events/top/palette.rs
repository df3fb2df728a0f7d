//! The colors of `tidings top`.

use ratatui::style::{Color, Style};

/// Colors for topics, readable on light and dark backgrounds. These are numbers in the terminal's palette of 256.
/// Red and yellow are reserved for errors and warnings.
const COLORS: [u8; 8] = [31, 97, 64, 134, 67, 30, 72, 62];

pub const FAINT: Style = Style::new().fg(Color::DarkGray);

/// The color of a topic, which is always the same.
pub fn color(topic: &str) -> Color {
    // FNV-1a.
    let hash = topic.bytes().fold(0x811c_9dc5_u32, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    });
    Color::Indexed(COLORS[hash as usize % COLORS.len()])
}
