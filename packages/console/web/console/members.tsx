/** The card on the Maintenance page that lists the cluster's regions, with dialogs to add and remove them. */
import type { AdminRequest } from '@sojourn/wire'
import { useState } from 'preact/hooks'
import { ask } from './api.js'
import { count, list } from './format.js'
import { type Region, regionState } from './health.js'
import { Badge, Card, Table } from './parts/blocks.js'
import { type Action, useConfirm } from './parts/confirm.js'

type Change = (request: AdminRequest<'members'>, signal: AbortSignal) => Promise<void>

const majorityOf = (regions: number) =>
  `A majority will be ${Math.floor(regions / 2) + 1} of ${count(regions, 'region')}.`

const Field = ({ label, ...input }: { label: string; name: string; placeholder?: string; required?: true }) => (
  <label>
    {label}
    <input autocomplete="off" autocapitalize="off" spellcheck={false} {...input} />
  </label>
)

const addAction = (regions: number, change: Change): Action => ({
  question: 'Add a region?',
  body: (
    <>
      <p>Start its server first. It receives a copy of all sessions. {majorityOf(regions + 1)}</p>
      <Field label="Name" name="region" required />
      <Field
        label="Link address (null if it only dials the others)"
        name="url"
        placeholder="wss://host:7400"
        required
      />
      <Field label="Admin address (optional)" name="admin" placeholder="https://host:7402" />
    </>
  ),
  verb: 'Add region',
  command: 'region add <region> <url>',
  run: ({ region, url, admin }, signal) =>
    change(
      {
        call: 'add',
        region: region!.trim(),
        url: url!.trim() === 'null' ? null : url!.trim(),
        admin: admin!.trim() || undefined,
        check: true,
      },
      signal,
    ),
})

const removeAction = (region: string, regions: number, change: Change): Action => ({
  question: `Remove ${region} from the cluster?`,
  body: (
    <>
      <p>
        Stop {region} first, while its links are live. The other regions refuse it from now on, so they will not receive
        logouts and changes that only {region} has. {majorityOf(regions - 1)}
      </p>
      <Field label={`Type ${region} to confirm`} name="typed" required />
    </>
  ),
  verb: 'Remove region',
  isDestructive: true,
  command: 'region remove <region>',
  async run({ typed }, signal) {
    if (typed!.trim() !== region.trim()) throw new Error(`the name does not match ${region}`)
    await change({ call: 'remove', region }, signal)
  },
})

export const Members = ({ regions }: { regions: readonly Region[] }) => {
  const [dialog, confirm] = useConfirm()
  const [outcome, setOutcome] = useState<{ readonly text: string; readonly missed: readonly string[] }>()
  const change: Change = async (request, signal) => {
    const { notified } = await ask('POST', 'members', request, signal)
    const missed = Object.entries(notified).flatMap(([region, notice]) =>
      notice === 'notified' || region === request.region ? [] : `${region} (${notice})`,
    )
    setOutcome({ text: `${request.region} was ${request.call === 'add' ? 'added' : 'removed'}.`, missed })
  }
  const home = regions[0]!
  // An embedded region (only those have a role) takes its peers from the app's options, so they cannot be changed here.
  if (home.status?.role) return null
  const rows = regions.map((region) => ({
    name: region.name,
    state: regionState(region, regions),
    member: home.status?.members.find((member) => member.region === region.name),
  }))
  return (
    <Card
      title="Regions"
      aside={
        <button type="button" onClick={() => confirm(addAction(rows.length, change))}>
          Add a region…
        </button>
      }
    >
      <p class="muted">Add or remove one region at a time, and wait until the links are live.</p>
      {outcome && (
        <p class={outcome.missed.length > 0 ? 'notice warn' : 'notice good'} role="status">
          {outcome.text} {outcome.missed.length > 0 && `Not informed yet: ${list(outcome.missed)}.`}
        </p>
      )}
      <Table
        label="Members of the cluster"
        rows={rows}
        keyOf={({ name }) => name}
        columns={{
          Region: ({ name }) => name,
          State: ({ state: [label, tone] }) => <Badge tone={tone}>{label}</Badge>,
          'Link address': ({ member }) => member && (member.url ?? 'dials this region'),
          'Admin address': ({ member }) => member?.admin,
          '#Actions': ({ name }) =>
            name === home.name ? (
              <span class="muted">this region</span>
            ) : (
              <button
                type="button"
                class="danger"
                aria-label={`Remove ${name}`}
                onClick={() => confirm(removeAction(name, rows.length, change))}
              >
                Remove…
              </button>
            ),
        }}
      />
      {dialog}
    </Card>
  )
}
