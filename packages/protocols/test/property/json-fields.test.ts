/** Property test of writing merged fields back into the text of a JSON object. */
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { runs } from '#support/runs.js'
import { applyFields, parseFields, TEXT_LEAVES } from '../../src/keyspace/json-fields.js'

const space = fc.constantFrom('', '', ' ', '\n\t')
const spaced = (text: fc.Arbitrary<string>) => fc.tuple(space, text, space).map((parts) => parts.join(''))
const name = fc.constantFrom('"a"', '"b"', '"\\u0061"', '"10"', '"2"', '""', '"__proto__"', '"}\\",\\\\"')
const scalar = fc.constantFrom(
  '10',
  '10.0',
  '1e1',
  '12345678901234567891',
  'null',
  '"/"',
  '"\\/"',
  '"é {"',
  '"\\ud800"',
)

const { object } = fc.letrec<{ value: string; object: string }>((tie) => ({
  value: spaced(
    fc.oneof(
      { maxDepth: 3 },
      scalar,
      tie('object'),
      fc.array(tie('value'), { maxLength: 2 }).map((items) => `[${items}]`),
    ),
  ),
  object: spaced(
    fc
      .tuple(fc.array(fc.tuple(spaced(name), tie('value')), { maxLength: 4 }), space)
      .map(([members, end]) => `{${members.map((member) => member.join(':'))}${end}}`),
  ),
}))

it('writing fields into a JSON text yields exactly those fields, and unchanged fields leave the text as is', async () => {
  const property = fc.property(object, object, (written, other) => {
    expect(applyFields(written, parseFields(written)!, TEXT_LEAVES)).toBe(written)
    const shown = applyFields(written, parseFields(other)!, TEXT_LEAVES)
    expect(JSON.parse(shown)).toEqual(JSON.parse(other))
    expect(parseFields(shown)).toEqual(parseFields(other))
  })
  await fc.assert(property, { numRuns: runs(1_500) })
})
