/**
 * Merges the messages of connect-flash, which keeps a list for each kind in the field `flash`.
 *
 * A request that shows messages deletes their list. An ordinary merge would then drop the message that another request adds
 * to that list. So a save is reduced to the messages that it has taken and added, and applied to the stored lists.
 */
import { withFields } from './deferred.js'
import { matchElements, NEW } from './identity.js'
import { type Data, isPlainObject, sameValue } from './value.js'

/** Messages by kind, in the format of connect-flash. */
export type FlashMessages = Record<string, unknown[]>

export const isFlashMessages = (value: unknown): value is FlashMessages =>
  isPlainObject(value) && Object.values(value).every(Array.isArray)

const ofKind = (messages: FlashMessages, kind: string) => (Object.hasOwn(messages, kind) ? messages[kind]! : [])

/** Returns a list without one item for each equal one in `others`. */
const without = (list: readonly unknown[], others: readonly unknown[]): unknown[] => {
  const origins = matchElements(others, list, [], /* byIds */ false)
  return list.filter((_, index) => origins[index] === NEW)
}

/** Returns a save whose base has the stored messages. It is the same save if `flash` is unchanged, or has another form. */
export const onStoredMessages = (save: { readonly base: Data; readonly next: Data }, stored: Data) => {
  const { base, next } = save
  if (sameValue(base.flash, next.flash)) return save
  const [read, own, current] = [base, next, stored].map(({ flash = {} }): unknown => flash)
  if (!isFlashMessages(read) || !isFlashMessages(own) || !isFlashMessages(current)) return save
  const lists = Object.keys({ ...current, ...own }).flatMap((kind) => {
    const was = ofKind(read, kind)
    const is = ofKind(own, kind)
    const now = ofKind(current, kind)
    // A double click, or a save that is repeated, adds its message once.
    const added = without(without(is, was), without(now, was))
    const list = [...without(now, without(was, is)), ...added]
    return list.length > 0 || sameValue(own[kind], list) ? [[kind, list]] : []
  })
  const flash = lists.length === 0 && next.flash === undefined ? undefined : Object.fromEntries(lists)
  return {
    base: withFields(base, new Map([['flash', stored.flash]])),
    next: withFields(next, new Map([['flash', flash]])),
  }
}
