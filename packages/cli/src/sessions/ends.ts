/**
 * Implements `sojourn end` for a subject, a handle or all sessions. Each prints a receipt: the number of sessions
 * ended, the regions that have received the logout (`held`), and those that have not yet (`pending`).
 */
import { SojournError } from '@sojourn/core/internal'
import { type AdminReceipt, type AdminRequest, updateReceipt } from '@sojourn/wire'
import type { AdminClient } from '../admin/admin-client.js'
import { EXIT } from '../exit-codes.js'
import type { Output } from '../terminal/output.js'

/** Exits with 1 while a region is pending, because the session may still be live there. */
const exitCodeOfReceipt = ({ regions }: AdminReceipt): number =>
  Object.values(regions).includes('pending') ? EXIT.negative : EXIT.ok

const regionsWith = ({ regions }: AdminReceipt, state: 'held' | 'pending'): string =>
  Object.keys(regions)
    .filter((region) => regions[region] === state)
    .sort()
    .join(', ')

const receiptText = (receipt: AdminReceipt, { paint }: Output): string => {
  const held = regionsWith(receipt, 'held')
  const pending = regionsWith(receipt, 'pending')
  return [
    `ended    ${receipt.ended}`,
    `held by  ${held || 'none'}`,
    ...(pending === '' ? [] : [paint('yellow', `pending  ${pending}: they get it as soon as they are linked`)]),
  ].join('\n')
}

/** Waits for pending regions if `--wait` is given, prints the receipt, and returns the exit code. */
const awaitAndPrintReceipt = async (
  client: AdminClient,
  receipt: AdminReceipt,
  waitMs: number | undefined,
  out: Output,
): Promise<number> => {
  const progress = out.progress()
  if (waitMs !== undefined && exitCodeOfReceipt(receipt) !== EXIT.ok)
    for await (const line of client.askLines('receipt', { waitMs })) {
      receipt = updateReceipt(receipt, line)
      if (exitCodeOfReceipt(receipt) === EXIT.ok) break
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
