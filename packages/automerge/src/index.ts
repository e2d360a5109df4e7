/** The entry point of `@sojourn/automerge`, the only package that loads Automerge's WebAssembly. */
export type { AnyData, Session } from '@sojourn/core'
export { exportDocument } from './export-document.js'
export { type MergedSession, mergeDocument } from './merge-document.js'
export type { ExportDocumentOptions, MergeDocumentOptions } from './options.js'
