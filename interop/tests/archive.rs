//! The three tiers of the history with real object stores: SeaweedFS, and Garage as a second opinion.
