/**
 * Lets the caller of a login or rotation choose the session's next id (ADR 41).
 *
 * A store keeps only the hash of a secret. So if the store chose the new id, and its answer is lost, nobody can tell the
 * id any more, and the user has lost the session. A caller that chose the id can instead repeat the call at any server:
 * a session that already has the chosen secret shows that the call was applied, and is returned unchanged.
 */
import type { Random } from '../base/ports/ports.js'
import { isGenerated, withNewSecret } from '../crdt/record/session-id.js'
import type { Call } from './call.js'

/**
 * Chooses the next id for a call that changes the secret of its session. It leaves other calls unchanged, and those whose
 * id an earlier layer has chosen. An id that middleware chose has no secret, so the store moves its data to a new session.
 */
export const withNextId = (call: Call, random: Random): Call => {
  const { declaration, args, options, context } = call
  if (declaration.fields.nextId === undefined || options?.rebind || context.nextId || context.writeId) return call
  const [id] = args
  return typeof id === 'string' && isGenerated(id) ? call.withContext({ nextId: withNewSecret(id, random) }) : call
}
