import { parseArgs } from 'node:util'

export class UsageError extends Error {}

export interface Flag<T> {
  readonly help: string
  /** Stands for the value in the help. Empty for a switch. */
  readonly placeholder: string
  readonly fallback: T
  /** @throws a {@link UsageError} */
  read(text: string, name: string): T
}

type Flags = { readonly [name: string]: Flag<unknown> }
export type OptionsOf<F extends Flags> = { readonly [name in keyof F]: F[name]['fallback'] }

interface Invocation {
  /** The cases that the command line names, or all. */
  readonly cases: string[]
  /** Makes the first interrupt abort the returned signal, instead of ending the run at once. */
  readonly catchInterrupt: () => AbortSignal
}

export interface Scenario<F extends Flags = Flags> {
  /** The help, apart from flags and exit codes. */
  readonly about: string
  readonly flags: F
  /** The names that are allowed as positional arguments. */
  readonly cases?: readonly string[]
  /** Resolves with true if the run has passed. Its processes, services and directories end with the runner. */
  play(options: OptionsOf<F>, invocation: Invocation): Promise<boolean>
}

const numberFlag = <D>(
  help: string,
  fallback: D,
  allowed: string,
  fits: (value: number) => boolean,
): Flag<number | D> => ({
  help,
  placeholder: 'N',
  fallback,
  read(text, name) {
    if (text.trim() !== '' && fits(Number(text))) return Number(text)
    throw new UsageError(`--${name} is ${text}; give ${allowed}`)
  },
})

const choose = <T extends string>(text: string, where: string, noun: string, names: readonly T[]): T => {
  if (names.includes(text as T)) return text as T
  throw new UsageError(`${where}: there is no ${noun} ${text}; give ${names.join(', ')}`)
}

export const flag = {
  switch: (help: string): Flag<boolean> => ({ help, placeholder: '', fallback: false, read: () => true }),
  text: (help: string, placeholder: string): Flag<string | undefined> => ({
    help,
    placeholder,
    fallback: undefined,
    read: String,
  }),
  positive: <D>(help: string, fallback: D) =>
    numberFlag(help, fallback, 'a positive number', (value) => value > 0 && value < 2 ** 31),
  whole<D>(help: string, fallback: D, { min = 1, max }: { min?: number; max?: number } = {}) {
    const fits = (value: number) => Number.isSafeInteger(value) && value >= min && value <= (max ?? value)
    return numberFlag(help, fallback, `a whole number from ${min}${max ? ` to ${max}` : ''}`, fits)
  },
  oneOf: <T extends string>(help: string, names: readonly T[]): Flag<T | undefined> => ({
    help,
    placeholder: 'NAME',
    fallback: undefined,
    read: (text, name) => choose(text, `--${name}`, name, names),
  }),
  someOf: <T extends string>(help: string, noun: string, names: readonly T[]): Flag<readonly T[] | undefined> => ({
    help,
    placeholder: 'A,B',
    fallback: undefined,
    read: (text, name) => text.split(',').map((each) => choose(each.trim(), `--${name}`, noun, names)),
  }),
}

export const SEED_FLAG = flag.whole('decides faults and calls; the machine decides their timing', 1, { min: 0 })

export const readArguments = <F extends Flags>(
  { flags, cases = [] }: Pick<Scenario<F>, 'flags' | 'cases'>,
  args: string[],
) => {
  const mapFlags = <T>(map: (each: Flag<unknown>, name: string) => T) =>
    Object.fromEntries(Object.entries(flags).map(([name, each]) => [name, map(each, name)]))
  const types = mapFlags(({ placeholder }) => ({ type: placeholder ? 'string' : 'boolean' }) as const)
  const { values, positionals } = parseArgs({ args, options: types, allowPositionals: cases.length > 0 })
  const options = mapFlags(({ read, fallback }, name) => (name in values ? read(String(values[name]), name) : fallback))
  const named = positionals.map((text) => choose(text, 'arguments', 'case', cases))
  return { options: options as OptionsOf<F>, cases: named.length > 0 ? named : [...cases] }
}

export const describeFlags = (flags: Flags): string =>
  Object.entries(flags)
    .map(
      ([name, { placeholder, help, fallback }]) =>
        `  --${`${name} ${placeholder}`.padEnd(14)}${help}${fallback ? ` (${fallback})` : ''}`,
    )
    .join('\n')
