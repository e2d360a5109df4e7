/** The rule of the options that name fields, such as `merge`. */

import { SojournError } from '../base/errors/errors.js'
import type { OptionRule } from '../base/options/options.js'
import { pointerFault } from '../crdt/document/pointer.js'

/**
 * Accepts an array of JSON pointers.
 * @throws INVALID_DATA for an invalid one, like all calls that take a pointer
 * @param acceptsRoot true if `''`, the whole session, is allowed
 */
export const pointersRule = (
  example: string,
  acceptsRoot = false,
): OptionRule<readonly string[], readonly string[]> => ({
  allowed: `an array of JSON pointers, such as ['${example}']`,
  allowedText: `JSON pointers, such as ${example}, separated by commas`,
  type: 'readonly string[]',
  kind: 'list',
  takes: (value, option) => {
    if (!Array.isArray(value)) return false
    const at = value.findIndex((pointer) => pointerFault(pointer) !== undefined && !(acceptsRoot && pointer === ''))
    if (at < 0) return true
    const pointer: unknown = value[at]
    throw new SojournError('INVALID_DATA', `${option}[${at}]: ${pointerFault(pointer)}`, {
      path: String(pointer),
      option,
    })
  },
})
