/**
 * The receipt that appears after an operator has ended sessions. It shows which regions have confirmed the end, and
 * updates as pending regions do.
 */
import type { AdminReceipt } from '@sojourn/wire'
import { updateReceipt } from '@sojourn/wire/edge'
import { useState } from 'preact/hooks'
import { lines, pause, RETRY_MS } from '../api.js'
import { count, dateTime, list } from '../format.js'
import { useWhileVisible } from '../hooks.js'
import { Card } from '../parts/blocks.js'

const WAIT_MS = 600_000

export interface ReceiptProps {
  /** Describes the sessions that were ended. */
  readonly what: string
  readonly at: number
  /** The response to the `end` call. */
  readonly first: AdminReceipt
}

export const Receipt = ({ what, at, first }: ReceiptProps) => {
  const [{ ended, regions }, setReceipt] = useState(first)
  const pending = Object.keys(regions).filter((region) => regions[region] === 'pending')
  const isComplete = pending.length === 0
  useWhileVisible(
    async (signal) => {
      for (; !isComplete && !signal.aborted; await pause(RETRY_MS))
        try {
          for await (const line of lines('GET', 'receipt', { waitMs: WAIT_MS }, signal))
            setReceipt((known) => updateReceipt(known, line))
        } catch {
          // The regions stay pending, and the console's shell reports the lost connection.
        }
    },
    [isComplete],
  )
  return (
    <Card title="Receipt" aside={dateTime(at)}>
      <p>
        You ended <bdi>{what}</bdi> ({count(ended, 'live session')}).{' '}
        {isComplete
          ? 'Every region has confirmed it.'
          : `The user may still be logged in through ${list(pending)}. Sojourn keeps delivering the end, even if you leave this page.`}
      </p>
      <ul class="receipt">
        {Object.entries(regions).map(([region, state]) => (
          <li key={region} class={state === 'held' ? 'notice dot good' : 'notice dot warn'}>
            <strong>{region}</strong> {state === 'held' ? 'confirmed' : 'pending'}
          </li>
        ))}
      </ul>
    </Card>
  )
}
