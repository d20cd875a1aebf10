//! Stores a histogram exactly, as a short text.
//!
//! The text is a list of numbers: the sum, the minimum and the maximum, and then, for each bucket that is not empty,
//! the distance from the previous one and the count. Each character holds five bits of a number, and a sixth bit that
//! says whether more follow.

use super::Histogram;

/// The character for the value 0. The 64 characters from this one on are printable.
const FIRST_CHARACTER: u8 = b'0';
const BITS: u32 = 5;
const MORE: u8 = 1 << BITS;

impl Histogram {
    /// The text from which [`unpack`](Histogram::unpack) restores the recorded values.
    pub fn pack(&self) -> String {
        let mut text = String::new();
        if self.is_empty() {
            return text;
        }
        [self.sum, self.min.into(), self.max.into()].into_iter().for_each(|number| push(&mut text, number));
        let mut previous = 0;
        for (index, count) in (self.first..).zip(&self.counts).filter(|(_, count)| **count > 0) {
            push(&mut text, (index - previous) as u128);
            push(&mut text, u128::from(*count));
            previous = index;
        }
        text
    }

    /// Reads the output of [`pack`](Histogram::pack). Returns `None` if the text is damaged.
    pub fn unpack(text: &str) -> Option<Histogram> {
        let mut histogram = Histogram::default();
        if text.is_empty() {
            return Some(histogram);
        }
        let mut bytes = text.bytes();
        histogram.sum = next(&mut bytes)?;
        histogram.min = next(&mut bytes)?.try_into().ok()?;
        histogram.max = next(&mut bytes)?.try_into().ok().filter(|max| *max >= histogram.min)?;
        histogram.cover(super::index_of(histogram.min), super::index_of(histogram.max));
        let mut index = 0usize;
        while bytes.len() > 0 {
            index = index.checked_add(next(&mut bytes)?.try_into().ok()?)?;
            let count = next(&mut bytes)?.try_into().ok()?;
            *histogram.counts.get_mut(index.checked_sub(histogram.first)?)? = count;
            histogram.count = histogram.count.checked_add(count)?;
        }
        Some(histogram)
    }
}

fn push(text: &mut String, mut number: u128) {
    loop {
        let digit = (number % u128::from(MORE)) as u8;
        number >>= BITS;
        text.push(char::from(FIRST_CHARACTER + digit + if number > 0 { MORE } else { 0 }));
        if number == 0 {
            return;
        }
    }
}

fn next(bytes: &mut std::str::Bytes<'_>) -> Option<u128> {
    let mut number = 0;
    for shift in (0..u128::BITS).step_by(BITS as usize) {
        let digit = bytes.next()?.checked_sub(FIRST_CHARACTER)?;
        number |= u128::from(digit % MORE) << shift;
        if digit < MORE {
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_packed_histogram_is_restored_exactly() {
        let mut histogram = Histogram::default();
        assert_eq!(Histogram::unpack(&histogram.pack()).as_ref(), Some(&histogram));
        for (value, count) in [(70_000, 1), (0, 3), (255, 32), (1_000_000_007, 1 << 40), (u64::MAX, 2)] {
            histogram.record_n(value, count);
            assert_eq!(Histogram::unpack(&histogram.pack()).as_ref(), Some(&histogram), "{value}");
        }
        let text = histogram.pack();
        assert_eq!(Histogram::unpack(&text[..text.len() - 1]), None);
    }
}
