/**
 * Declares the options that all event sinks share, and those of the archive. They are in core because replicas validate
 * them, and `@sojourn/events` uses them.
 */

import {
  choiceRule,
  listRule,
  longDurationRule,
  portRule,
  secretOption,
  textRule,
  typedOption,
} from '../base/options/option-rules.js'
import { option, optional, required } from '../base/options/option-table.js'
import type { OptionRule } from '../base/options/options.js'
import { pointersRule } from '../crdt/document/pointer.js'
import { EVENT_KINDS, type EventKind, type EventSink } from './event-sink.js'

export const RETENTION_RULE = longDurationRule(1_000, '90d')

const POINTERS_RULE = pointersRule('/user')
const DATA_RULE = typedOption<NonNullable<EventSink['data']>>("readonly string[] | 'all' | 'none'", {
  allowed: `'all', 'none', or ${POINTERS_RULE.allowed}`,
  allowedText: `all, none, or ${POINTERS_RULE.allowedText}`,
  kind: 'list',
  words: ['all', 'none'],
  takes: (value, ...context) => value === 'all' || value === 'none' || POINTERS_RULE.takes(value, ...context),
})

const NAME_RULE = textRule('1 to 40 letters, digits, "_" or "-"', (name) => /^[\w-]{1,40}$/.test(name))
const TYPES_RULE = listRule(choiceRule(EVENT_KINDS), { allowed: "an array such as ['ended', 'expired']", min: 1 })

/** Errors do not show a URL, because it may contain a password. */
export const urlRule = (example: string, prefixPattern: RegExp): OptionRule<string, string> =>
  secretOption(textRule(`a URL such as ${example}`, (url) => prefixPattern.test(url)))

export const SINK_OPTIONS = {
  name: optional(
    NAME_RULE,
    'Names the sink in metrics and in the journal. Two sinks of one kind need different names',
    'its kind, such as `kafka`',
  ),
  types: optional(
    typedOption<readonly EventKind[]>('readonly EventKind[]', TYPES_RULE),
    'The types of events to deliver',
    'all transitions',
  ),
  data: option(DATA_RULE, 'none', 'JSON pointers to the session data that events contain'),
  deadLetters: optional(
    secretOption(typedOption<EventSink>('EventSink', portRule('open', 'send', 'close'))),
    'Another sink, for the events that this one rejects',
    'they are counted and dropped',
  ),
}

const ARCHIVE_URL_RULE = urlRule(
  'postgres://user@host/database, mongodb://host/database or file:./archive',
  /^((postgres(ql)?|mongodb(\+srv)?):\/\/|file:)./,
)

export const ARCHIVE_OPTIONS = {
  to: required(
    typedOption<string | (() => string | Promise<string>)>('string | (() => string | Promise<string>)', {
      ...ARCHIVE_URL_RULE,
      takes: (value, ...context) => typeof value === 'function' || ARCHIVE_URL_RULE.takes(value, ...context),
    }),
    'The database or directory of the archive',
  ),
  keep: optional(RETENTION_RULE, 'How long after its end a session is deleted from the archive', 'for ever'),
  data: option(DATA_RULE, 'none', 'JSON pointers to the session data to archive'),
}

export const ARCHIVED_TYPES = ['ended', 'expired', 'revived'] as const
