/**
 * Implements `sojourn end` for a subject, a handle or all sessions. Each prints a receipt: the number of sessions
 * ended, the regions that have received the logout (`held`), and those that have not yet (`pending`).
 */
import { SojournError } from '@sojourn/core/internal'
import { type AdminReceipt, type AdminRequest, regionsIn, type TrackedReceipt, updateReceipt } from '@sojourn/wire'
import type { AdminClient } from '../admin/admin-client.js'
import { EXIT } from '../exit-codes.js'
import type { Output } from '../terminal/output.js'

/** Exits with 1 unless every region has the end, because the session may still be live in the others. */
const exitCodeOfReceipt = ({ regions }: TrackedReceipt): number =>
  Object.values(regions).every((state) => state === 'held') ? EXIT.ok : EXIT.negative

const regionsWith = (...args: Parameters<typeof regionsIn>): string =>
  regionsIn(...args)
    .sort()
    .join(', ')

const receiptText = (receipt: TrackedReceipt, { paint }: Output): string => {
  const pending = regionsWith(receipt, 'pending')
  const removed = regionsWith(receipt, 'removed')
  return [
    `ended    ${receipt.ended}`,
    `held by  ${regionsWith(receipt, 'held') || 'none'}`,
    ...(pending === '' ? [] : [paint('yellow', `pending  ${pending}: they get it as soon as they are linked`)]),
    ...(removed === '' ? [] : [paint('yellow', `removed  ${removed}: removed before they confirmed it`)]),
  ].join('\n')
}

/** Waits for pending regions if `--wait` is given, prints the receipt, and returns the exit code. */
const awaitAndPrintReceipt = async (
  client: AdminClient,
  receipt: TrackedReceipt,
  waitMs: number | undefined,
  out: Output,
): Promise<number> => {
  const progress = out.progress()
  if (waitMs !== undefined && exitCodeOfReceipt(receipt) !== EXIT.ok)
    for await (const line of client.askLines('receipt', { waitMs })) {
      receipt = updateReceipt(receipt, line)
      if (regionsIn(receipt, 'pending').length === 0) break
      progress.report(() => `waiting for ${regionsWith(receipt, 'pending')}`)
    }
  out.result(receipt, () => receiptText(receipt, out))
  return exitCodeOfReceipt(receipt)
}

/**
 * Ends the session with a handle, or the sessions of a subject, including those that have not arrived in this region.
 * Exits with 1 if no session has the handle.
 */
export const endSessions = async (
  client: AdminClient,
  request: AdminRequest<'end'>,
  waitMs: number | undefined,
  out: Output,
): Promise<number> => {
  const receipt = await client.ask('end', request)
  const exitCode = await awaitAndPrintReceipt(client, receipt, waitMs, out)
  return request.call === 'handle' && receipt.ended === 0 ? EXIT.negative : exitCode
}

/** Ends all sessions of the region, and reports the progress. */
export const endAll = async (
  client: AdminClient,
  request: AdminRequest<'endAll'>,
  waitMs: number | undefined,
  out: Output,
): Promise<number> => {
  const progress = out.progress()
  let receipt: AdminReceipt | undefined
  for await (const line of client.askLines('endAll', request)) {
    if ('left' in line) progress.report(() => `${line.left} sessions are left`)
    else receipt = line
  }
  if (receipt === undefined)
    throw new SojournError('UNAVAILABLE', `${client.name} did not report the result. Run the command again`)
  return awaitAndPrintReceipt(client, receipt, waitMs, out)
}
