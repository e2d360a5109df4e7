/** The types of a session's data. value.ts validates it. */

export type Value = null | boolean | string | number | Date | Uint8Array | readonly Value[] | Data

export interface Data {
  readonly [key: string]: Value
}
