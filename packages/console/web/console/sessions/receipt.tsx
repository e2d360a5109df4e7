/**
 * The receipt that appears after an operator has ended sessions. It shows which regions have confirmed the end, and
 * updates as pending regions do.
 */
import type { AdminReceipt } from '@sojourn/wire'
import { updateReceipt } from '@sojourn/wire/edge'
import { lines, pause, RETRY_MS } from '../api.js'
import { count, dateTime, list } from '../format.js'
import { useWhileVisible } from '../hooks.js'
import { Card } from '../parts/blocks.js'

const WAIT_MS = 600_000

/** An end that the operator has made, and the regions that have confirmed it so far. */
export interface SentEnd extends AdminReceipt {
  /** Describes the sessions that were ended. */
  readonly what: string
  readonly at: number
}

export const pendingRegions = ({ regions }: AdminReceipt): string[] =>
  Object.keys(regions).filter((region) => regions[region] === 'pending')

interface Props {
  /** The region that has counted the ended sessions. */
  readonly home: string
  readonly receipt: SentEnd
  readonly update: (change: (known: SentEnd | undefined) => SentEnd | undefined) => void
}

export const Receipt = ({ home, receipt, update }: Props) => {
  const { what, at, ended, regions } = receipt
  const pending = pendingRegions(receipt)
  const isComplete = pending.length === 0
  useWhileVisible(
    async (signal) => {
      for (; !isComplete && !signal.aborted; await pause(RETRY_MS))
        try {
          for await (const line of lines('GET', 'receipt', { waitMs: WAIT_MS }, signal))
            update((known) => (known?.at === at ? { ...known, ...updateReceipt(known, line) } : known))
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
      {ended === 0 && <p class="notice warn">No live session in {home} matched, so nobody was logged out there.</p>}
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
