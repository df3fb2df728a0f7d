use crate::records::progress::Progress;

/// Consecutive events after which a webhook that can process none of them is at fault, rather than the events.
pub(crate) const AT_FAULT_EVENTS: u32 = 3;
/// Limit of the events that are tried in a row while the webhook is considered at fault.
const PROBED_EVENTS_MAX: u32 = 1_024;

/// Consecutive events that the webhook says it cannot process.
///
/// Whether that is true shows only when the webhook accepts a later event. Until then, the events are set aside: they
/// are neither dead letters nor sent again. If the webhook accepts none of the next events either, it is at fault
/// itself, and the lane returns to the first event that was set aside. So a broken webhook gets all events in order
/// when it works again.
///
/// Each return doubles the number of events that are tried next. So a long series of events that the webhook really
/// cannot process delays the others for minutes, not for as long as an outage may last.
#[derive(Clone, Debug)]
pub(crate) struct UnprocessableRun {
    /// Attempts to send the current event that had this result.
    tries: u32,
    /// Number of events since the webhook accepted one, or since the last return.
    events: u32,
    /// Number of events after which the lane returns.
    events_max: u32,
    /// Progress before the first event that is set aside.
    start: Option<Progress>,
}

impl Default for UnprocessableRun {
    fn default() -> UnprocessableRun {
        UnprocessableRun {
            tries: 0,
            events: 0,
            events_max: AT_FAULT_EVENTS,
            start: None,
        }
    }
}

impl UnprocessableRun {
    /// Progress before the first event that is set aside; `None` if there is none.
    pub fn start(&self) -> Option<&Progress> {
        self.start.as_ref()
    }

    /// Whether the next event is sent alone, to find out whether the webhook can process it.
    pub fn needs_single_event(&self) -> bool {
        self.tries > 0 || self.start.is_some() || self.is_webhook_at_fault()
    }

    /// Whether the webhook is considered at fault.
    pub fn is_webhook_at_fault(&self) -> bool {
        self.events_max > AT_FAULT_EVENTS
    }

    /// Counts an attempt to send the current event. Returns whether the event had enough of them. Once several events in
    /// a row had no success, one attempt is enough for each.
    pub fn count_try(&mut self, tries_max: u32) -> bool {
        self.tries += 1;
        self.tries >= tries_max || self.is_webhook_at_fault() || self.events >= AT_FAULT_EVENTS
    }

    /// Whether the lane returns instead of setting another event aside.
    pub fn is_full(&self) -> bool {
        self.events + 1 >= self.events_max
    }

    /// Sets the current event aside. `progress` is the progress before it.
    pub fn set_aside(&mut self, progress: &Progress) {
        self.tries = 0;
        self.events += 1;
        self.start.get_or_insert_with(|| progress.clone());
    }

    /// The webhook is at fault. Returns the progress before the first event that was set aside, if there is one.
    pub fn take_back(&mut self) -> Option<Progress> {
        self.tries = 0;
        self.events = 0;
        self.events_max = (2 * self.events_max).min(PROBED_EVENTS_MAX);
        self.start.take()
    }

    /// The events that are set aside become dead letters.
    pub fn give_up(&mut self) {
        self.start = None;
    }
}
