//! Tests 64 bytes of a text at once, and gives one bit for each.

/// Size of a block.
pub const BLOCK_BYTES: usize = 64;

/// Size of the vectors that every processor has.
const VECTOR_BYTES: usize = 16;

/// The first block of `bytes`. If they are shorter, a copy in `padded` that ends with zeros.
#[inline(always)]
pub(crate) fn block_of<'a>(
    bytes: &'a [u8],
    padded: &'a mut Option<[u8; BLOCK_BYTES]>,
) -> &'a [u8; BLOCK_BYTES] {
    if let Some(block) = bytes.first_chunk() {
        return block;
    }
    let block = padded.insert([0; BLOCK_BYTES]);
    block[..bytes.len()].copy_from_slice(bytes);
    block
}

/// One bit for each byte that passes a test. The compiler uses vector instructions if the test has no branches.
#[inline(always)]
pub fn bits_where(block: &[u8; BLOCK_BYTES], test: impl Fn(u8) -> bool) -> u64 {
    let mut flags = [0; BLOCK_BYTES];
    // In tests, which are not optimised, an iterator would take several times as long.
    let mut at = 0;
    while at < BLOCK_BYTES {
        flags[at] = (test(block[at]) as u8).wrapping_neg();
        at += 1;
    }
    let vectors = flags.as_chunks::<VECTOR_BYTES>().0;
    let bits = |at: usize| u64::from(highest_bits(vectors[at])) << (VECTOR_BYTES * at);
    bits(0) | bits(1) | bits(2) | bits(3)
}

/// The highest bit of each byte.
#[cfg(target_arch = "x86_64")]
#[inline(always)]
fn highest_bits(vector: [u8; VECTOR_BYTES]) -> u16 {
    use std::arch::x86_64::{__m128i, _mm_movemask_epi8};
    // SAFETY: any 16 bytes are a valid vector, and every processor of this architecture has the instruction.
    #[allow(unsafe_code)]
    let bits = unsafe { _mm_movemask_epi8(std::mem::transmute::<[u8; 16], __m128i>(vector)) };
    bits as u16
}

#[cfg(not(target_arch = "x86_64"))]
use highest_bits_by_multiplying as highest_bits;

/// The same for processors without an instruction for it.
#[cfg(any(test, not(target_arch = "x86_64")))]
#[inline(always)]
fn highest_bits_by_multiplying(vector: [u8; VECTOR_BYTES]) -> u16 {
    const HIGHEST: u64 = u64::from_le_bytes([0x80; 8]);
    /// Moves the highest bits of eight bytes into the highest byte.
    const GATHER: u64 = 0x0002_0408_1020_4081;
    let bits = |word: u64| ((word & HIGHEST).wrapping_mul(GATHER) >> 56) as u16;
    let both = u128::from_le_bytes(vector);
    bits(both as u64) | bits((both >> 64) as u64) << 8
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn each_bit_is_the_result_for_its_byte(block: [u8; BLOCK_BYTES], limit: u8) {
            let expected = (0..BLOCK_BYTES).map(|at| u64::from(block[at] < limit) << at);
            prop_assert_eq!(bits_where(&block, |byte| byte < limit), expected.sum::<u64>());
        }

        #[test]
        fn all_processors_get_the_same_bits(vector: [u8; VECTOR_BYTES]) {
            prop_assert_eq!(highest_bits_by_multiplying(vector), highest_bits(vector));
        }
    }
}
