/**
 * The overview card that counts live, created, ended and expired sessions, and compares the last day with last week.
 */
import type { AdminAnswer } from '@sojourn/wire'
import { useState } from 'preact/hooks'
import { ask, pause } from '../api.js'
import { number } from '../format.js'
import type { Region } from '../health.js'
import { useWhileVisible } from '../hooks.js'
import { Card, Choice, Empty } from '../parts/blocks.js'
import { Chart } from '../parts/chart.js'

const FIGURES = ['live', 'created', 'ended', 'expired'] as const
type Figure = (typeof FIGURES)[number]

const MINUTE_MS = 60_000

/** With less than an hour of steps, the chart of a day would be almost empty. */
const MIN_STEPS = 12

const isTooShort = ({ steps }: AdminAnswer<'history'>): boolean =>
  !steps.some(({ lastWeek }) => lastWeek) && steps.filter(({ figures }) => figures).length < MIN_STEPS

const nameOf = (figure: Figure): string => (figure === 'live' ? figure : `${figure} a minute`)

/** Replaces the history chart for a new region. It has a gap where the live sessions of some shards are unknown. */
const RecentChart = ({ region: { samples }, figure }: { region: Region; figure: Figure }) => {
  const values = samples.map(({ live }, index) => {
    if (figure === 'live') return live?.share === 1 ? live.sessions : undefined
    return samples.slice(Math.max(0, index - 59), index + 1).reduce((sum, sample) => sum + sample[figure], 0)
  })
  const lines = [{ name: nameOf(figure), colour: 'accent', values }]
  return <Chart title="Last minutes" times={samples.map(({ at }) => at)} lines={lines} format={number} height={170} />
}

const HistoryChart = ({ steps: day, stepMs, figure }: AdminAnswer<'history'> & { figure: Figure }) => {
  // Drop empty steps at the end. The legend shows the last step, which is empty for some minutes after a restart.
  const steps = day.slice(0, day.findLastIndex(({ figures }) => figures) + 1 || undefined)
  const hasBand = steps.some(({ lastWeek }) => lastWeek)
  const values = (pick: (step: (typeof steps)[number]) => Record<Figure, number> | undefined) =>
    steps.map(pick).map((figures) => figures && figures[figure] / (figure === 'live' ? 1 : stepMs / MINUTE_MS))
  const band = {
    name: 'last week',
    low: values(({ lastWeek }) => lastWeek?.low),
    high: values(({ lastWeek }) => lastWeek?.high),
  }
  return (
    <Chart
      title="Last 24 hours"
      times={steps.map(({ at }) => at)}
      lines={[{ name: nameOf(figure), colour: 'accent', values: values(({ figures }) => figures) }]}
      band={hasBand ? band : undefined}
      format={number}
      height={170}
    />
  )
}

export const SessionFigures = ({ region }: { region: Region }) => {
  const { status, samples } = region
  const [figure, choose] = useState<Figure>('live')
  const [history, setHistory] = useState<AdminAnswer<'history'> | 'failed'>()
  useWhileVisible(async (signal) => {
    for (; !signal.aborted; await pause(MINUTE_MS))
      await ask('GET', 'history', {}).then(setHistory, () => setHistory((known) => known ?? 'failed'))
  }, [])
  const tile = (name: Figure) => (
    <>
      <span class="name">{name}</span>{' '}
      <b>
        {number(
          name === 'live' ? status?.replica.sessions : samples.slice(-60).reduce((sum, each) => sum + each[name], 0),
        )}
      </b>{' '}
      <span class="muted">{name === 'live' ? 'now' : 'last minute'}</span>
    </>
  )
  return (
    <Card title="Sessions">
      <Choice label="Figure in the chart" options={FIGURES} value={figure} choose={choose} tile={tile} />
      {history === 'failed' ? (
        <Empty title="The history could not be loaded">The console tries again in a minute.</Empty>
      ) : history && isTooShort(history) ? (
        <RecentChart region={region} figure={figure} />
      ) : (
        history && <HistoryChart {...history} figure={figure} />
      )}
    </Card>
  )
}
