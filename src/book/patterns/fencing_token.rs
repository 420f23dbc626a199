//! Fencing Token: an increasing number that lets a resource reject requests from former lease
//! holders.
//!
//! **Problem**: A holder checks that its lease is valid, and sends a write. The message is delayed,
//! or the process is paused before it sends. Meanwhile the lease expires, and another node acquires
//! it. Then the late write arrives and destroys what the new holder has written. No clock prevents
//! this: the lease was valid when the holder checked it.
//!
//! **Rule**: Each grant has a number, the *fencing token*, that is greater than all earlier ones.
//! The holder sends it with each request. The resource remembers the greatest token that it has
//! seen, and rejects smaller ones.
//!
//! ```text
//!   holder A   gets token 7    write (7) ------- delayed ------.
//!   holder B                   gets token 8   write (8)        |
//!   resource                                  accepts it       rejects it: 7 < 8
//! ```
//!
//! **Invariant**: `mutual-exclusion`: the tokens that a resource accepts never decrease.
//!
//! **What your code must do**: Show a new token to the resource *before* you read from it.
//! Otherwise the last write of the previous holder may still arrive. Save the greatest token on
//! disk, together with the data.
//!
//! **Source**: Burrows, *The Chubby Lock Service* (2006), §2.4 (*sequencers*); Kleppmann,
//! *Designing Data-Intensive Applications* (2017), ch. 8.

/// The greatest token that a protected resource has seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Fence(pub u64);

impl Fence {
    // The pattern:
    /// Raises the fence to `token`. Returns `false` if the token is stale: then reject the request.
    pub fn admit(&mut self, token: u64) -> bool {
        if token < self.0 {
            return false;
        }
        self.0 = token;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_holder_is_refused() {
        let mut fence = Fence::default();
        assert!(fence.admit(7));
        assert!(fence.admit(7));

        assert!(fence.admit(8));
        assert!(!fence.admit(7));
    }
}
