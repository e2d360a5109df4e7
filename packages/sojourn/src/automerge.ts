/** The entry point `sojourn/automerge`: sessions as documents. It needs the package @automerge/automerge. */
export * from '@sojourn/automerge'
