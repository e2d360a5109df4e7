/**
 * The two calls of a web request (ADR 69). They return no promise if they need not wait, because that costs more than
 * a read from memory. Metrics and traces show them as `get` and `replace`.
 */
import type { MaybePromise } from '../base/task.js'
import type { FieldChanges, WholeSave } from '../crdt/document/field-changes.js'
import type { Data } from '../crdt/document/value.js'
import type { ReadOptions, ReplaceOptions } from './options.generated.js'
import type { Session } from './session.js'

export type SaveOptions = Omit<ReplaceOptions, 'base' | 'assigned'>

/** For middleware, not for applications. */
export interface RequestCalls {
  /** @internal Like `get`, but also renews the session if that is due and quick. The result shows whether it has. */
  open(id: string, options?: ReadOptions): MaybePromise<Session<Data> | undefined>
  /**
   * @internal Writes a request's changes. Middleware gives all its data, of which a client sends only the changed fields.
   * @throws SESSION_CONFLICT; SESSION_CHANGED if the changed fields are not enough, because another write overlaps them
   */
  save(id: string, changes: WholeSave | FieldChanges, options: SaveOptions): MaybePromise<Session<Data>>
}
