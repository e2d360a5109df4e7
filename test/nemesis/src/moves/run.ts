/** The code shared by the cases of `npm run nemesis -- moves`. */

import type { RegionOptions } from '@sojourn/region'
import { moveText } from '@sojourn/wire'
import { Fleet } from '../processes/fleet.js'
import { Member } from '../processes/member.js'
import type { Porcupine } from '../processes/porcupine.js'
import type { Told } from '../processes/worker.js'
import type { Service } from '../service.js'

export interface Run {
  readonly random: () => number
  /** An empty directory. */
  readonly directory: string
  readonly postgres: Service
  /** Judges the histories of the case's contenders. */
  readonly porcupine: Porcupine
  /** Prints a line of the progress, with `--verbose`. */
  readonly trace: (text: string) => void
}

export interface Figure {
  readonly name: string
  readonly value: number
  readonly unit?: string
  /** The target. Undefined for a figure without one. */
  readonly atMost?: number
  /** Printed below it. */
  readonly details?: readonly string[]
}

/** The interval of the contenders' bursts of calls. */
export const BURST_MS = 400

export const COMMON = {
  secret: 'the secret of the nemesis',
  session: { idleTimeout: '10h' },
  expectEmpty: true,
} as const

const MAX_DETAILS = 10

/** A figure for things that must not happen. */
export const none = (name: string, found: readonly string[]): Figure => ({
  name,
  value: found.length,
  atMost: 0,
  details: [...new Set(found)].slice(0, MAX_DETAILS),
})

export const addressOf = ({ postgres }: Run, prefix: string): string => `${postgres.url}?prefix=${prefix}_`

export const traceTold = ({ trace }: Run, region: string, told: Told): void => {
  if (!('step' in told)) trace(`${region}: ${'fault' in told ? told.fault : moveText(told.move)}`)
}

/** Makes a fleet whose faults and moves are traced. */
export const tracedFleet = (run: Run, first: RegionOptions): Fleet =>
  new Fleet(first, (options) => new Member(options, (told) => traceTold(run, options.region, told)))
