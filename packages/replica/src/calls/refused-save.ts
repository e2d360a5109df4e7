/** Words the refusal of a save (ADR 143), with the field that both requests have used, and the option that helps. */
import { childOf, type FieldUses, type SaveRefusal, SojournError } from '@sojourn/core/internal'
import { redactPointer, toDeclare } from '../redacted-pointer.js'

/** Returns the error for a save that has no place among those that overlap it. The middleware logs it, and shows a shorter one. */
export const refusedSaveError = ({ undoes, shared, option }: SaveRefusal, { mayLogOut }: FieldUses): SojournError => {
  const pointerTo = (key: string) => redactPointer(childOf('', key))
  const path = pointerTo(shared)
  const remedy =
    option === 'merge'
      ? `declare merge: ['${toDeclare(path)}'], or counters: ['${toDeclare(path)}'] if it counts something, or use \`lock\``
      : 'use `lock`'
  const cause =
    undoes === undefined
      ? 'a login has overtaken the request'
      : `that would undo a concurrent change of ${pointerTo(undoes)}`
  const advice = mayLogOut
    ? 'Give the middleware or store the option `subject`, without which any removal may be a logout. Or give the requests an order:'
    : 'To give them an order,'
  const message = `save: nothing was saved, because ${cause}. Both requests have used ${path}. ${advice} ${remedy}`
  return new SojournError('SESSION_CONFLICT', message, { path })
}
