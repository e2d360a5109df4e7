/**
 * Builds valid arguments and options for every call from its declaration, so that tests cover a new option or call
 * without being changed.
 */
import {
  CALLS,
  type CallName,
  type FieldChanges,
  type Option,
  type OptionTable,
  type Parameter,
  type SentContext,
} from '@sojourn/core/internal'
import { requestOf, saveRequestOf } from '@sojourn/wire'

const HANDLE = 'ab'.repeat(16)

const ARGUMENTS: { readonly [name in Parameter]: unknown } = {
  id: 'an id',
  handle: HANDLE,
  subject: 'ada',
  data: { n: 1 },
  patch: { n: 2 },
  next: { n: { size: 2 } },
  changes: { edit: ['fields', false, 'n', ['set', 2]], base: {}, replaced: ['n'] },
  path: '/n',
  by: 1,
}

export const exampleArguments = (name: CallName): unknown[] =>
  CALLS[name].parameters.map((parameter) => ARGUMENTS[parameter])

/** Builds the request that a client sends for a call. */
export const requestFor = (name: CallName, args: unknown[], options?: object) =>
  name === 'save'
    ? saveRequestOf(args[0] as string, args[1] as FieldChanges, options ?? {})
    : requestOf(CALLS[name], args, options)

/** An option gets the first of these that its rule accepts. Durations are numbers, which arrive as they were sent. */
const VALUES: readonly unknown[] = [
  ...[true, false, 'a text', 600_000, 2, HANDLE, `${HANDLE}.1z`],
  ...[{ n: { size: 1 } }, ['/n'], [HANDLE]],
]

const accepts = (option: Option, value: unknown): boolean => {
  try {
    return option.takes(value, 'example', 'example')
  } catch {
    // The rule of a list throws for an invalid item.
    return false
  }
}

/** Returns a valid value that is not the default, because a default may be left out on the wire. */
const exampleValue = (name: string, option: Option): unknown => {
  if (option.inside) return exampleValues(option.inside)
  const value = [...(option.words ?? []).toReversed(), ...VALUES].find(
    (candidate) => candidate !== option.fallback && accepts(option, candidate),
  )
  if (value === undefined) throw new Error(`No example is valid for the option ${name}. Add one to VALUES`)
  return value
}

const exampleValues = ({ rules }: OptionTable): { [option: string]: unknown } =>
  Object.fromEntries([...rules].map(([name, rule]) => [name, exampleValue(name, rule as Option)]))

/** Returns all options of a call that a client sends. */
export const exampleOptions = (name: CallName) =>
  Object.fromEntries(
    Object.entries(exampleValues(CALLS[name].options)).filter(([option]) => option in CALLS[name].fields),
  )

/** A value for each part of the context that crosses the network. */
export const EXAMPLE_CONTEXT: Required<SentContext> = {
  nextId: `${'a'.repeat(22)}.${'b'.repeat(22)}`,
  writeId: { caller: '1'.repeat(16), number: 2, settled: 1, isRepeated: true, newId: 'a new id' },
  hasSuccessor: true,
  isVisitor: true,
  isDefaultLevel: true,
  awaitsLinks: true,
  skipsPeers: true,
  isRefresh: true,
  firstHandle: HANDLE,
  reopens: true,
  prolongs: true,
  keptForMs: 60_000,
  patienceMs: 1_500,
  renewsExpired: true,
  batch: 'a batch',
  shard: 3,
  ifKnown: true,
  readSet: ['/cart'],
  uses: {
    readAt: `${HANDLE}.1x`,
    reads: ['cart'],
    assigns: ['isPaid'],
    request: 7,
    isStale: false,
    prevails: true,
    mayLogOut: false,
    isPageView: true,
    precedesLogin: true,
  },
  readAt: `${HANDLE}.1y`,
  dataHash: HANDLE,
  isNewId: true,
  lacksSubject: true,
  mergedEntries: '1'.repeat(36),
  mergeLogHash: HANDLE,
  waitedMs: 250,
  sender: HANDLE,
  unlessAfter: `${HANDLE}.1z`,
}

export const requiredOptions = (name: CallName): object =>
  Object.fromEntries(
    Object.entries(exampleOptions(name)).filter(([option]) => CALLS[name].options.required.includes(option)),
  )
