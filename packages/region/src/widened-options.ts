/**
 * Lets `openRegion` take any `string` where an option is a duration, a size, a level or a choice. A value from
 * `process.env` has that type, and so has a literal in an object that is declared before the call. `openRegion` checks
 * all values at run time.
 *
 * Widening `Duration` or `RegionOptions` itself would break programs that read those types, and would hide every typo.
 * Here the compiler infers `Text` from the given values, and still checks them if all are literals.
 */

// biome-ignore lint/suspicious/noExplicitAny: with `string`, a mock could not pass its argument on as `RegionOptions`.
type GivenText<Allowed, Text> = string extends Text ? any : Text & Allowed

type WidenedValue<V, Text> = string extends V ? V : V extends string ? V | GivenText<V, Text> : V

type WidenedGroup<V, Text> = V extends object ? { [K in keyof V]: WidenedValue<V[K], Text> } : WidenedValue<V, Text>

/** The parameter of `openRegion`. It is public so that the compiler can name it in an app's declaration files. */
export type WidenedOptions<Options, Text> = { [K in keyof Options]: WidenedGroup<Options[K], Text> }
