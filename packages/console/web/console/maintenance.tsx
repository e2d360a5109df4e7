/** The Maintenance page, where an operator compares the regions' records, downloads a backup, or changes regions. */
import type { AdminAnswer } from '@sojourn/wire'
import { incompleteText } from '@sojourn/wire/edge'
import { useState } from 'preact/hooks'
import { ask, request } from './api.js'
import type { Cluster } from './cluster.js'
import { count, list, number, sentence, timeOfDay } from './format.js'
import type { Region } from './health.js'
import { useTask } from './hooks.js'
import { Members } from './members.js'
import { Card, Facts, Failure, HandleLink } from './parts/blocks.js'
import { type Action, useConfirm } from './parts/confirm.js'

const MAX_SHOWN_KEYS = 20

type Verified = AdminAnswer<'verify'> & { readonly at: number }

const Verdict = (verdict: Verified) => {
  const { agree, complete, records, differ, moving, movingKeys = [], absent, at } = verdict
  const incomplete = incompleteText(verdict)
  const names = Object.keys(records).sort()
  const same = names.length > 1 ? `${list(names)} hold the same records.` : 'There was no other region to compare with.'
  return (
    <>
      <p class={`notice ${agree ? (complete ? 'good' : 'warn') : 'bad'}`}>
        {agree && same}
        {differ.length > 0 &&
          `The regions differ in ${count(differ.length, 'record')}. Check the links, then verify with repair.`}
        {incomplete && ` ${incomplete}.`}
        {Object.entries(absent).map(([region, why]) => ` ${region} was not compared. ${sentence(why)}`)}
      </p>
      <Facts
        facts={{
          ...Object.fromEntries(names.map((name) => [name, count(records[name]!, 'record')])),
          'Kept changing': moving && number(moving),
          Verified: timeOfDay(at),
        }}
      />
      {!agree && (
        <p class="row start">
          {[...differ.map(({ key }) => key), ...movingKeys].slice(0, MAX_SHOWN_KEYS).map((key) => (
            <HandleLink key={key} handle={key} />
          ))}
        </p>
      )}
    </>
  )
}

const Verify = () => {
  const [dialog, confirm] = useConfirm()
  const [{ value, error, isBusy }, run] = useTask<Verified>()
  const action: Action = {
    question: 'Verify all regions?',
    body: (
      <>
        <p>Each region checks all its records while it keeps serving. This can take a while for a large store.</p>
        <label class="check">
          <input type="checkbox" name="repair" /> Repair differences first
        </label>
      </>
    ),
    verb: 'Verify',
    command: 'verify [--repair]',
    run: async ({ repair }) =>
      void run(async () => ({ ...(await ask('POST', 'verify', { repair: repair !== undefined })), at: Date.now() })),
  }
  return (
    <Card
      title="Verify"
      aside={
        <button type="button" aria-disabled={isBusy} onClick={() => isBusy || confirm(action)}>
          Verify…
        </button>
      }
    >
      <p class="muted">Compares the records of all regions, and names those that differ.</p>
      <div class="stack announced" role="status">
        {isBusy && <p class="notice">Comparing…</p>}
        {value && <Verdict {...value} />}
      </div>
      <Failure error={error} />
      {dialog}
    </Card>
  )
}

const Backup = ({ name, status }: Region) => {
  const [dialog, confirm] = useConfirm()
  const [file, setFile] = useState<string>()
  const key = status?.replica.encryption?.active
  const action: Action = {
    question: `Download a backup of ${name}?`,
    body: (
      <p>
        The file contains the data of every session.{' '}
        {key ? `It is encrypted with the key ${key}.` : <strong>It is not encrypted, so store it safely.</strong>}
      </p>
    ),
    verb: 'Download',
    command: 'backup <file>',
    async run(_, signal) {
      // Check the sign-in with a cheap call first, because the page cannot see the errors of a browser download.
      await request('receipt', { signal })
      const download = `sojourn-${name}-${new Date().toISOString().replace(/[-:]|\.\d+/g, '')}.backup`
      Object.assign(document.createElement('a'), { href: 'api/backup', download }).click()
      setFile(download)
    },
  }
  return (
    <Card
      title="Backup"
      aside={
        <button type="button" onClick={() => confirm(action)}>
          Back up…
        </button>
      }
    >
      <p class="muted">Downloads all records of {name} while it keeps serving.</p>
      {file && (
        <p class="notice" role="status">
          Your browser is saving <code>{file}</code>. Check in its downloads that the file completes.
        </p>
      )}
      {dialog}
    </Card>
  )
}

export const Maintenance = ({ regions }: Cluster) => (
  <>
    <div class="columns">
      <Verify />
      <Backup {...regions[0]!} />
    </div>
    <Members regions={regions} />
  </>
)
