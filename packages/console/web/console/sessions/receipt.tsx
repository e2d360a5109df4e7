/**
 * The receipts that appear after an operator has ended sessions. Each shows which regions have confirmed the end, and
 * stays until all have.
 */
import { regionsIn, updateReceipt } from '@sojourn/wire/edge'
import { useEffect, useRef, useState } from 'preact/hooks'
import { lines, pause, RETRY_MS } from '../api.js'
import { count, dateTime, list } from '../format.js'
import { useWhileVisible } from '../hooks.js'
import { Card, Name } from '../parts/blocks.js'
import { type EndTarget, type SentEnd, savedReceipts, saveReceipts } from './saved-views.js'

const WAIT_MS = 600_000

/** Ends reach a region in order, so the receipts that remain also stand for the older ones beyond this number. */
const MAX_RECEIPTS = 100

const REGION_STATES = { held: 'confirmed', pending: 'pending', removed: 'removed before it confirmed' }

export const pendingRegions = (receipt: SentEnd): string[] => regionsIn(receipt, 'pending')

const isPending = (receipt: SentEnd): boolean => pendingRegions(receipt).length > 0

/** Keeps the receipts of this tab up to date, newest first. They share one stream, as a browser has few connections. */
export const useReceipts = () => {
  const [receipts, setReceipts] = useState(savedReceipts)
  useEffect(() => saveReceipts(receipts), [receipts])
  const hasPending = receipts.some(isPending)
  useWhileVisible(
    async (signal) => {
      // A stream covers only the ends that were made before it began, so each new end starts another one.
      const covered = new Set(receipts.map(({ at }) => at))
      for (; hasPending && !signal.aborted; await pause(RETRY_MS))
        try {
          for await (const line of lines('GET', 'receipt', { waitMs: WAIT_MS }, signal))
            setReceipts((all) =>
              all.map((each) =>
                covered.has(each.at) && isPending(each) ? { ...each, ...updateReceipt(each, line) } : each,
              ),
            )
        } catch {
          // The regions stay pending, and the console's shell reports the lost connection.
        }
    },
    [hasPending, receipts[0]?.at],
  )
  return {
    receipts,
    addReceipt: (added: SentEnd) => setReceipts((all) => [added, ...all.filter(isPending)].slice(0, MAX_RECEIPTS)),
    dropCompleteReceipts: () => setReceipts((all) => all.filter(isPending)),
  }
}

/** Names the sessions of an end, inside a sentence. */
export const Target = ({ target }: { target: EndTarget }) => (
  <>
    {'handle' in target ? (
      <>
        the session “<Name text={target.label} />”
      </>
    ) : (
      'all sessions'
    )}
    {target.subject !== undefined && (
      <>
        {' of '}
        <Name text={target.subject} />
      </>
    )}
  </>
)

const outcomeText = (receipt: SentEnd): string => {
  const removed = regionsIn(receipt, 'removed')
  const sentences = [
    isPending(receipt) &&
      `The user may still be logged in through ${list(pendingRegions(receipt))}. The end is delivered once the regions are linked, even if you leave this page.`,
    removed.length > 0 &&
      `Removed before it confirmed: ${list(removed)}. A removed region does not get the end, so the user stays logged in there for as long as it serves.`,
  ]
  return sentences.filter(Boolean).join(' ') || 'Every region has confirmed it.'
}

/** @param home the region that has counted the ended sessions */
const Receipt = ({ home, receipt }: { home: string; receipt: SentEnd }) => {
  const { target, at, ended, regions } = receipt
  return (
    <article class="stack">
      <p>
        You ended <Target target={target} /> ({count(ended, 'live session')}). {outcomeText(receipt)}
      </p>
      {ended === 0 && <p class="notice warn">No live session in {home} matched, so nobody was logged out there.</p>}
      <div class="row">
        <ul class="receipt">
          {Object.entries(regions).map(([region, state]) => (
            <li key={region} class={state === 'held' ? 'notice dot good' : 'notice dot warn'}>
              <strong>{region}</strong> {REGION_STATES[state]}
            </li>
          ))}
        </ul>
        <span class="muted small">{dateTime(at)}</span>
      </div>
    </article>
  )
}

export const Receipts = ({ home, receipts }: { home: string; receipts: readonly SentEnd[] }) => {
  // Move the focus to a new receipt, because the button that had it disappears with its session.
  const announced = useRef<HTMLDivElement>(null)
  const focusedAt = useRef(0)
  const newestAt = receipts[0]?.at ?? 0
  useEffect(() => {
    if (newestAt > focusedAt.current) announced.current!.focus()
    focusedAt.current = newestAt
  }, [newestAt])
  return (
    <div ref={announced} tabIndex={-1} class="announced" aria-live="polite">
      {receipts.length > 0 && (
        <Card
          title={receipts.length > 1 ? 'Receipts' : 'Receipt'}
          aside={receipts.length > 1 && `${receipts.filter(isPending).length} of ${receipts.length} pending`}
        >
          {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a keyboard must be able to scroll a long list */}
          <div class="receipts stack" tabIndex={0}>
            {receipts.map((receipt) => (
              <Receipt key={receipt.at} home={home} receipt={receipt} />
            ))}
          </div>
        </Card>
      )}
    </div>
  )
}
