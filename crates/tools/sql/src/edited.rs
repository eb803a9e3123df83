//! Tracks the edits to a statement, so that Flink's error positions can be mapped to the user's text.

/// A text made of pieces of another one and of new ones.
#[derive(Debug, Default)]
pub(crate) struct Edited<'a> {
    original: &'a str,
    text: String,
    /// The start offset of each piece in the edited text and in the original.
    pieces: Vec<(usize, usize)>,
}

impl<'a> Edited<'a> {
    pub(crate) fn of(original: &'a str) -> Self {
        Self {
            original,
            ..Self::default()
        }
    }

    /// Appends a range of the original.
    pub(crate) fn append_original(&mut self, piece: std::ops::Range<usize>) {
        self.pieces.push((self.text.len(), piece.start));
        self.text.push_str(&self.original[piece]);
    }

    /// Appends new text, which replaces the original from `at` on.
    pub(crate) fn add(&mut self, text: &str, at: usize) {
        self.pieces.push((self.text.len(), at));
        self.text.push_str(text);
    }

    /// The edited text.
    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    /// Maps a 1-based line and column in the edited text to the original.
    pub(crate) fn original(&self, (line, column): (u32, u32)) -> (u32, u32) {
        let begin = match line {
            0 | 1 => 0,
            _ => self
                .text
                .match_indices('\n')
                .nth(line as usize - 2)
                .map_or(0, |(at, _)| at + 1),
        };
        let chars = self.text[begin..]
            .char_indices()
            .nth(column.saturating_sub(1) as usize);
        let at = begin + chars.map_or(self.text.len() - begin, |(at, _)| at);
        let piece = self.pieces.partition_point(|(here, _)| *here <= at);
        let (here, there) = self.pieces[..piece].last().copied().unwrap_or_default();
        let next = self
            .pieces
            .get(piece)
            .map_or(self.original.len(), |(_, there)| *there);
        // A replacement may be longer than the text that it replaces.
        let mut at = (there + at - here)
            .min(next.max(there))
            .min(self.original.len());
        while !self.original.is_char_boundary(at) {
            at -= 1;
        }
        Self::line_and_column(self.original, at)
    }

    /// Line and column, from 1, of a byte in a text.
    pub(crate) fn line_and_column(text: &str, at: usize) -> (u32, u32) {
        let before = text.get(..at).unwrap_or(text);
        let line = before.matches('\n').count();
        let column = before
            .rsplit('\n')
            .next()
            .unwrap_or_default()
            .chars()
            .count();
        (line as u32 + 1, column as u32 + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn position_is_mapped_to_original() {
        let original = "INSERT INTO a-b\n SELECT é, x FROM t-u WHERE y";
        let query = original.find("SELECT").unwrap();
        let (begin, end) = (
            original.find("t-u").unwrap(),
            original.find(" WHERE").unwrap(),
        );
        let mut edited = Edited::of(original);
        edited.add("CREATE VIEW v AS ", 0);
        edited.append_original(query..begin);
        edited.add("`t-u`", begin);
        edited.append_original(end..original.len());
        assert_eq!(
            edited.text(),
            "CREATE VIEW v AS SELECT é, x FROM `t-u` WHERE y"
        );
        let position = |word: &str| {
            let at = edited.text()[..edited.text().find(word).unwrap()]
                .chars()
                .count();
            edited.original((1, at as u32 + 1))
        };
        assert_eq!(position("SELECT"), (2, 2));
        assert_eq!(position("x FROM"), (2, 12));
        assert_eq!(position("`t-u`"), (2, 19));
        assert_eq!(position("y"), (2, 29));
        for odd in [(0, 0), (1, 999), (99, 1)] {
            edited.original(odd);
        }
    }
}
