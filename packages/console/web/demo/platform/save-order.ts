/** Replaces core's ordering of overlapping requests. Only middleware uses it, and the shops call the store directly. */

export const OverlappingSave = undefined
export const SERIALIZED = undefined
export const changedFields = undefined
export const orderedFields = undefined
export const replacesObject = undefined
export const withOrderedFields = undefined
