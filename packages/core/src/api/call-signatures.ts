/** The parameters of a client's methods, for the warnings about ignored arguments. Regions and replicas have them, too. */
import { CALLS, type CallDeclaration, type CallName } from './calls.js'
import type { LenientParameter, MethodSignature, MethodSignatures } from './ignored-arguments.js'
import { isGenerated } from './session-id.js'

const SUBJECT: LenientParameter = {
  name: 'subject',
  allowed: 'the id of a user, not of a session',
  takes: (value) => typeof value !== 'string' || !isGenerated(value),
}

const ADVICE: { readonly [name in CallName]?: string } = {
  count: 'It counts all sessions. For those of one user, call sessionsOf(subject)',
  sessions: 'It lists all sessions. To stop early, leave the loop. For those of one user, call sessionsOf(subject)',
}

export const NO_PARAMETERS: MethodSignature = { parameters: [] }

const signatureOf = ({ name, parameters, options }: CallDeclaration): MethodSignature => ({
  parameters: [
    ...parameters.map((parameter) => (parameter === 'subject' ? SUBJECT : parameter)),
    ...(options.rules.size > 0 ? ['options'] : []),
  ],
  advice: ADVICE[name],
})

export const CALL_SIGNATURES: MethodSignatures = {
  ...Object.fromEntries(Object.values(CALLS).map((call) => [call.name, signatureOf(call)])),
  lifetimes: NO_PARAMETERS,
  status: NO_PARAMETERS,
  close: NO_PARAMETERS,
}
