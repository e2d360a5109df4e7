/** The code shared by the scenarios of `npm run nemesis:moves`. */
import { moveText } from '@sojourn/wire'
import { pause } from '../pause.js'
import type { Porcupine } from '../processes/porcupine.js'
import type { Service } from '../processes/service.js'
import type { Told } from '../processes/worker.js'

export interface Run {
  readonly random: () => number
  /** An empty directory. */
  readonly directory: string
  readonly postgres: Service
  /** Judges the histories of the scenario's contenders. */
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

const POLL_MS = 50
const MAX_WAIT_MS = 120_000
const MAX_DETAILS = 10

/** @throws an error that names the wait, after `withinMs` */
export const until = async (what: string, isOver: () => unknown, withinMs = MAX_WAIT_MS): Promise<void> => {
  for (const start = performance.now(); !(await isOver()); await pause(POLL_MS))
    if (performance.now() - start > withinMs) throw new Error(`waited ${withinMs / 1000} s for ${what}`)
}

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
