/** The parameters of a client's methods, for the warnings about ignored arguments. Regions and replicas have them, too. */
import { CALLS, type CallDeclaration } from './calls.js'
import type { MethodSignature, MethodSignatures } from './ignored-arguments.js'

export const NO_PARAMETERS: MethodSignature = { parameters: [] }

const signatureOf = ({ parameters, options }: CallDeclaration): MethodSignature => ({
  parameters: options.rules.size > 0 ? [...parameters, 'options'] : parameters,
})

export const CALL_SIGNATURES: MethodSignatures = {
  ...Object.fromEntries(Object.values(CALLS).map((call) => [call.name, signatureOf(call)])),
  lifetimes: NO_PARAMETERS,
  status: NO_PARAMETERS,
  close: NO_PARAMETERS,
}
