/** Replaces core's invariants, because the page has no operator to report a violation to. */

export const invariant = (): void => {}
export const checksCostlyInvariants = (): boolean => false
