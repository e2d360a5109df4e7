/** The options of `sessionTokens` and of its methods, each with its rule, default and description. */
import {
  DURATION_OR_ZERO_RULE,
  DURATION_RULE,
  group,
  limit,
  type OptionRule,
  option,
  optional,
  portRule,
  required,
  secretOption,
  textRule,
  typedOption,
  wholeNumberRule,
} from '@sojourn/core/internal'
import { RANDOM, STORE_CLOCK } from './options.js'
import type { TokenSessions } from './sessions.js'
import { type TokenKeys, TokenRing } from './token-keys.js'

const MAX_TEXT_CHARS = 512
export const TEXT = textRule(
  `a string of 1 to ${MAX_TEXT_CHARS} characters`,
  (text) => text !== '' && text.length <= MAX_TEXT_CHARS,
)
const isText = (value: unknown): boolean => TEXT.takes(value, '', '')

export type Audience = string | readonly string[]

export const AUDIENCE = typedOption<Audience>('Audience', {
  allowed: 'the name of a service, or a list of them',
  takes: (value) => isText(value) || (Array.isArray(value) && value.length > 0 && value.every(isText)),
})

const SESSIONS = typedOption<TokenSessions>('TokenSessions', {
  ...portRule('get', 'rotate', 'isLive'),
  allowed: 'an open replica, or a client',
})

const TOKEN_KEYS: OptionRule<TokenKeys, TokenRing> = {
  ...secretOption(
    typedOption<TokenKeys>('TokenKeys', {
      allowed: "{ active: kid, keys: [{ kid, alg: 'EdDSA', privateKey }] }",
      takes: (value) => typeof value === 'object' && value !== null && !Array.isArray(value),
    }),
  ),
  read: (keys) => new TokenRing(keys),
}

export const TOKENS_OPTIONS = {
  sessions: required(SESSIONS, 'A replica or a client'),
  issuer: required(TEXT, 'The `iss` claim, a URL'),
  audience: required(AUDIENCE, 'The `aud` claim, which `verify` requires'),
  keys: required(TOKEN_KEYS, 'The active key signs, all verify'),
  clientId: optional(TEXT, 'The `client_id` claim', 'the issuer'),
  ttl: option(DURATION_RULE, '5m', 'Lifetime of a token. It never outlives its session'),
  clockTolerance: option(DURATION_OR_ZERO_RULE, '5s', "How far the issuer's clock may be ahead. Does not extend `exp`"),
  clock: STORE_CLOCK,
  random: RANDOM,
  limits: group({
    maxTokenBytes: limit(4_096, 'Bytes of a token. A longer one is refused'),
    maxRememberedTokens: option(wholeNumberRule(2), 20_000, 'Verified signatures kept in memory'),
  }),
}

export const ISSUE_OPTIONS = {
  audience: optional(AUDIENCE, 'The `aud` claim', 'that of `sessionTokens`'),
  ttl: optional(DURATION_RULE, 'Lifetime of this token', 'that of `sessionTokens`'),
}

export const VERIFY_OPTIONS = {
  audience: optional(AUDIENCE, 'The `aud` to require. Of several, one is enough', 'that of `sessionTokens`'),
}

export const REFRESH_OPTIONS = {
  ...ISSUE_OPTIONS,
  grace: option(DURATION_OR_ZERO_RULE, '10s', 'How long the old id keeps working'),
}
