//! Cuts text that does not fit, and shows where.

use ratatui::text::{Line, Span};

/// The beginning of a line, in at most `width` columns.
pub fn fit(mut line: Line<'_>, width: u16) -> Line<'_> {
    let width = usize::from(width);
    if line.width() <= width {
        return line;
    }
    let mut room = width.saturating_sub(1);
    for span in std::mem::take(&mut line.spans) {
        if span.width() > room {
            let beginning = console::truncate_str(&span.content, room, "");
            line.push_span(Span::styled(format!("{beginning}…"), span.style));
            break;
        }
        room -= span.width();
        line.push_span(span);
    }
    line
}

/// The end of a text, in at most `width` columns.
pub fn fit_end(text: &str, width: usize) -> String {
    if console::measure_text_width(text) <= width {
        return text.to_owned();
    }
    let ends = text.char_indices().rev().map(|(at, _)| &text[at..]);
    let end = ends.take_while(|end| console::measure_text_width(end) < width);
    format!("…{}", end.last().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cut_text_has_an_ellipsis_and_never_exceeds_its_width() {
        let cut = |width| fit(Line::from(vec!["ab".into(), "日本語".into()]), width).to_string();
        assert_eq!(
            [8, 7, 6, 3, 2].map(cut),
            ["ab日本語", "ab日本…", "ab日…", "ab…", "a…"]
        );
        assert_eq!(
            [8, 7, 4].map(|width| fit_end("ab日本語", width)),
            ["ab日本語", "…日本語", "…語"]
        );
    }
}
