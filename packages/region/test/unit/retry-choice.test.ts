/** Tests the table that decides whether the router tries a failed call again. */
import { Call, SojournError } from '@sojourn/core/internal'
import { describe, expect, it } from 'vitest'
import { chooseRetry } from '../../src/shards/retry-choice.js'

const ERRORS = {
  'was refused by a former owner': new SojournError('SHARD_MOVED', 'the shard runs elsewhere'),
  'was refused for another reason': new SojournError('OVERLOADED', 'too many calls'),
  'lost its answer with the owner': new SojournError('CONNECTION_LOST', 'the process left', { mayHaveApplied: true }),
  'timed out at a running owner': new SojournError('TIMEOUT', 'no answer', { mayHaveApplied: true }),
}

describe('[PROC-6] the retry of a call between processes', () => {
  it.each([
    ['increment', 'was refused by a former owner', false, 'resend'],
    ['increment', 'was refused for another reason', true, 'fail'],
    ['get', 'was refused for another reason', false, 'fail'],
    ['increment', 'lost its answer with the owner', true, 'repeat'],
    ['increment', 'lost its answer with the owner', false, 'fail'],
    ['increment', 'timed out at a running owner', true, 'fail'],
    ['end', 'lost its answer with the owner', false, 'repeat'],
    ['end', 'timed out at a running owner', false, 'repeat elsewhere'],
    ['touch', 'timed out at a running owner', false, 'repeat elsewhere'],
    ['get', 'timed out at a running owner', false, 'repeat'],
  ] as const)('%s that %s, with a write id that is stored: %s', (name, failure, isRecognizable, choice) => {
    expect(chooseRetry(ERRORS[failure], new Call(name, []).declaration, isRecognizable)).toBe(choice)
  })
})
