/** Validates calls of `increment`, and converts them to edits. */
import { type ErrorDetails, invalidOption, SojournError } from '../../base/errors/errors.js'
import { formatValue } from '../../base/errors/wording.js'
import { isBytes, isDate } from '../../base/ports/platform.js'
import type { Scalar } from './automerge/op.js'
import type { Edit } from './edit.js'
import { MAX_COUNT } from './live.js'
import { childOf, keysOf, type Pointer } from './pointer.js'
import {
  type ContentMap,
  type ContentOptions,
  type Data,
  fromScalar,
  isInteger,
  isPlainObject,
  lengthFault,
  type Value,
} from './value.js'

/** Checks the amount of an increment. @throws INVALID_OPTION if it is not an integer */
export const checkIncrement = (by: number): number => {
  if (isInteger(by)) return by
  const hint = typeof by === 'object' && by !== null ? ', and the options after it' : ''
  throw invalidOption('by', `is ${formatValue(by)}; give an integer below 2^53${hint}`)
}

const fieldError = (path: Pointer, problem: string, details?: ErrorDetails): SojournError =>
  new SojournError('INVALID_DATA', `${formatValue(path)} ${problem}`, { path, ...details })

/**
 * The edits that increment a field. They create the field and the objects around it if necessary.
 * @throws INVALID_DATA if a value around the field is not an object, or if the field is nested too deeply or its key is
 * too long
 */
export const incrementEdits = (data: Data, path: Pointer, by: number, limits: PathLimits = {}): Edit[] => {
  const { maxDepth = Number.POSITIVE_INFINITY, maxKeyBytes = Number.POSITIVE_INFINITY } = limits
  const keys = keysOf(path)
  const tooDeep = keys.length > maxDepth ? 'a field nested too deep (limits.maxDepth)' : undefined
  const fault = tooDeep ?? keys.map((key) => lengthFault(key, maxKeyBytes)).find(Boolean)
  if (fault) throw fieldError(path, `names ${fault}`)
  let container: Value | undefined = data
  let containerPath: Pointer = ''
  const edits: Edit[] = [{ kind: 'increment', path, by }]
  for (const [depth, segment] of keys.entries()) {
    if (container === undefined) {
      // The rest of the path does not exist, so first create empty objects down to the one that contains the field.
      const value = keys.slice(depth, -1).reduceRight<ContentMap>((child, key) => new Map([[key, child]]), new Map())
      edits.unshift({ kind: 'set', path: containerPath, value })
      break
    }
    if (!isPlainObject(container)) {
      const holds = `${formatValue(containerPath)} holds ${kindOfData(container)}`
      throw fieldError(path, `cannot be incremented: ${holds} instead of an object`)
    }
    container = Object.hasOwn(container, segment) ? (container as Data)[segment] : undefined
    containerPath = childOf(containerPath, segment)
  }
  return edits
}

type PathLimits = Partial<Pick<ContentOptions, 'maxDepth' | 'maxKeyBytes'>>

export const notIncrementable = (path: Pointer, value: Value | undefined): SojournError =>
  fieldError(path, `holds ${kindOfData(value)}, so it cannot be incremented`)

/**
 * @param value the visible scalar; undefined for a map
 * @throws INVALID_DATA if the value is not an integer, or the result would not be a safe integer
 */
export const checkIncrementable = (value: Scalar | undefined, path: Pointer, by: number): void => {
  if (!isInteger(value)) throw notIncrementable(path, value && fromScalar(value))
  // This checks the visible value, even if the exact sum is out of range, so that a counter can return into range.
  if (!Number.isSafeInteger(value + by))
    throw fieldError(path, 'would exceed 2^53, the limit of a counter. Only steps towards 0 are allowed', {
      limit: MAX_COUNT,
    })
}

/** Describes the type of a value for an error message. It omits the content, because errors may be logged. */
const kindOfData = (value: Value | undefined): string => {
  if (value === null) return 'null'
  if (Array.isArray(value)) return 'an array'
  if (isDate(value)) return 'a date'
  if (isBytes(value)) return 'bytes'
  if (typeof value === 'number') return 'a number that is not an integer below 2^53'
  return typeof value === 'object' || value === undefined ? 'an object' : `a ${typeof value}`
}
