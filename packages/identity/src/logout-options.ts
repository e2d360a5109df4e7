/** The options of `logoutTokens`, each with its rule, default and description. */
import {
  choiceRule,
  DURATION_OR_ZERO_RULE,
  DURATION_RULE,
  FUNCTION_RULE,
  group,
  limit,
  listRule,
  option,
  optional,
  required,
  typedOption,
} from '@sojourn/core/internal'
import type { LogoutKeys } from './issuer-keys.js'
import type { LogoutSubject } from './logout-claims.js'
import { CLOCK } from './options.js'
import { ALGORITHMS, isSameAlgorithm, type TokenAlgorithm } from './token-algorithms.js'
import { AUDIENCE, TEXT } from './token-options.js'

const LOGOUT_KEYS = typedOption<LogoutKeys>('LogoutKeys', {
  isSecret: true,
  allowed: 'a JSON Web Key Set, or a function that returns one',
  takes: (value) => typeof value === 'function' || (typeof value === 'object' && value !== null && 'keys' in value),
})

const ALGORITHM_LIST = listRule(typedOption<TokenAlgorithm>('TokenAlgorithm', choiceRule(ALGORITHMS)), {
  allowed: `a list of ${ALGORITHMS.map((name) => `'${name}'`).join(', ')}`,
  allowedText: `some of ${ALGORITHMS.join(', ')}, separated by commas`,
  min: 1,
})

/** The options that are also settings of `sojourn serve`. */
export const LOGOUT_RULES = {
  algorithms: optional(
    {
      ...ALGORITHM_LIST,
      // Also allow the alternative name of each listed algorithm.
      read: (allowed: readonly TokenAlgorithm[]) =>
        ALGORITHMS.filter((name) => allowed.some((listed) => isSameAlgorithm(listed, name))),
    },
    'Signature algorithms that are accepted',
    'all that are supported',
  ),
  maxAge: option(DURATION_RULE, '5m', 'Maximum age of a logout token, even if `exp` is later or missing'),
}

export const LOGOUT_OPTIONS = {
  issuer: required(TEXT, "The provider's `iss`"),
  audience: required(AUDIENCE, "The app's client id at the provider"),
  keys: required(LOGOUT_KEYS, "The provider's public keys (JWKS), or a function that fetches them"),
  subject: optional(
    typedOption<LogoutSubject>('LogoutSubject', FUNCTION_RULE),
    "Returns your app's subject for the token's `sub`, or a promise of it",
    '`sub` itself',
  ),
  ...LOGOUT_RULES,
  clockTolerance: option(DURATION_OR_ZERO_RULE, '5s', 'How far the clocks may differ'),
  clock: CLOCK,
  limits: group({
    maxTokenBytes: limit(8_192, 'Bytes of a token. A longer one is refused'),
    maxRememberedIds: limit(20_000, 'Token ids remembered to detect replays. The oldest is forgotten first'),
  }),
}
