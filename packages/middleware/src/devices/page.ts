/** Renders the HTML page that lists a user's devices, each with a logout button. It works without JavaScript. */
import type { SubjectSession } from '@sojourn/core'
import { deviceName } from '@sojourn/core/internal'
import { type DeviceRow, formatRows, hasRowForEach, rowsOf, tagOf } from './rows.js'

/** All texts on the page. Apps can override them to translate it. */
export const TEXTS = {
  title: 'Where you are logged in',
  thisDevice: 'This device',
  unknownDevice: 'Unknown device',
  lastUsed: 'Last used between {time} and now',
  end: 'Log out',
  endOthers: 'Log out all other devices',
  ended: 'The device is logged out.',
  endedOthers: 'All other devices are logged out.',
  pending: 'The logout has not reached all servers yet. Until it does, a device may still be logged in.',
  notListed:
    'That device is not in the list. It may be logged out, or have a login that is new or not known here yet. To be sure, log out all other devices.',
  refused: 'Nobody was logged out, because the request came from another site.',
  notLoggedIn: 'You are not logged in.',
  back: 'Back to the app',
}

export type DeviceTexts = typeof TEXTS

/**
 * Returns the texts for those that an app does not give. A page in another language does without the link and the
 * confirmations. The warnings remain in English, because silence would look like success.
 */
export const defaultTexts = (language: string, hasBackUrl: boolean): DeviceTexts =>
  new Intl.Locale(language).language === 'en'
    ? TEXTS
    : { ...TEXTS, ended: '', endedOthers: '', back: hasBackUrl ? TEXTS.back : '' }

/** The results of a logout, each named after its text. */
export const OUTCOMES = ['ended', 'endedOthers', 'pending', 'notListed', 'refused'] as const
export type LogoutOutcome = (typeof OUTCOMES)[number]

export interface PageSettings {
  /** A language tag, such as `en`. */
  readonly language: string
  readonly texts: DeviceTexts
  readonly backUrl: string
}

export interface DeviceList {
  readonly sessions: readonly SubjectSession[]
  /** The handle of the session that is viewing the page. */
  readonly current: string
  readonly now: number
  /** The result of the logout that has led to this page. */
  readonly outcome: LogoutOutcome | undefined
  /** The rows that the logout of a single device has left, and the index of the one with its outcome. */
  readonly rows: readonly DeviceRow[] | undefined
  readonly outcomeRow: number
}

const ENTITIES: { readonly [character: string]: string } = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
}
const escapeHtml = (text: string): string => text.replace(/[&<>"']/g, (character) => ENTITIES[character]!)

/** Renders a text in its own direction, because a page in Arabic has Latin names, and perhaps untranslated texts. */
const renderText = (text: string): string => `<bdi>${escapeHtml(text)}</bdi>`

const RIGHT_TO_LEFT_SCRIPTS = new Set(['Adlm', 'Arab', 'Hebr', 'Mand', 'Nkoo', 'Rohg', 'Samr', 'Syrc', 'Thaa'])

const directionOf = (language: string): 'ltr' | 'rtl' =>
  RIGHT_TO_LEFT_SCRIPTS.has(new Intl.Locale(language).maximize().script ?? '') ? 'rtl' : 'ltr'

const MINUTE = ['minute', 60_000] as const
const LARGER_UNITS = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
] as const

/**
 * Renders the period in which a device was last used. The store knows only its beginning: it skips the uses within
 * `session.touchGranularity`, which is 36 hours for a session that is remembered for 30 days, and those in another
 * region may not have arrived. A point in time would make a stolen device look idle.
 *
 * The beginning is relative to now, which avoids the need for the user's time zone. It is rounded to the past.
 */
const renderLastUse = (recordedAt: number, now: number, { language, texts }: PageSettings): string => {
  const elapsedMs = Math.max(1, now - recordedAt)
  const [unit, unitMs] = LARGER_UNITS.find(([, size]) => elapsedMs >= 2 * size) ?? MINUTE
  const ago = new Intl.RelativeTimeFormat(language).format(-Math.ceil(elapsedMs / unitMs), unit)
  const time = `<time datetime="${new Date(recordedAt).toISOString()}">${escapeHtml(ago)}</time>`
  // A text without a place for the time is a label, and the period follows it.
  const nowText = new Intl.RelativeTimeFormat(language, { numeric: 'auto' }).format(0, 'second')
  const text = texts.lastUsed.includes('{time}') ? texts.lastUsed : `${texts.lastUsed} {time} – ${nowText}`
  return renderText(text).replace('{time}', time)
}

/** Renders a logout button. @param label its accessible name, by which a screen reader tells the buttons apart */
const renderButton = (query: string, text: string, label = text): string =>
  `<form method="post" action="?${escapeHtml(query)}"><button aria-label="${escapeHtml(label)}">${escapeHtml(text)}</button></form>`

const renderDevice = (
  session: SubjectSession,
  { current, now }: DeviceList,
  rows: readonly DeviceRow[],
  settings: PageSettings,
): string => {
  const { handle, device, lastUsedAt, region } = session
  const { texts } = settings
  const name = device ? deviceName(device) : texts.unknownDevice
  const use =
    handle === current ? `<strong>${renderText(texts.thisDevice)}</strong>` : renderLastUse(lastUsedAt, now, settings)
  return `<li>
<h2>${renderText(name)}</h2>
<p>${use}${region ? ` · ${renderText(region)}` : ''}</p>
${renderButton(`end=${handle}&rows=${formatRows(rows)}`, texts.end, `${texts.end}: ${name}`)}
</li>`
}

/** All rows have one height, which fits the lines of a phone. So a row keeps its height when a message takes it. */
export const STYLE = `:root{color-scheme:light dark;background:Canvas;font:16px/1.5 system-ui,sans-serif}
body{max-width:40rem;margin:2rem auto;padding:0 1rem}
ul{display:grid;grid-auto-rows:1fr;list-style:none;padding:0}
li{display:grid;grid-template-columns:1fr auto;min-height:2lh;align-items:center;align-content:center;gap:0 1rem;padding:.75rem 0;border-bottom:1px solid #8884}
h1{font-size:1.5rem}
h2{font-size:1rem;margin:0;overflow-wrap:anywhere}
li p{margin:0;grid-column:1}
li form{grid-column:2;grid-row:1/3}
[role=status]{padding:.75rem 1rem;border-inline-start:4px solid #888;background:#8882}
li [role=status]{grid-column:1/3;padding-block:0;background:none;outline:0}
button{font:inherit;padding:.4rem .8rem}
@media(width<36rem){li{min-height:4lh}}`

/** @param hasFocus makes a screen reader begin at the message, and scrolls it into view in a long list */
const renderMessage = (text: string, hasFocus = false): string =>
  text && `<p role="status"${hasFocus ? ' tabindex="-1" autofocus' : ''}>${renderText(text)}</p>`

const renderPage = (content: string, { language, texts, backUrl }: PageSettings): string => `<!doctype html>
<html lang="${escapeHtml(language)}" dir="${directionOf(language)}">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>${escapeHtml(texts.title)}</title>
<style>${STYLE}</style>
<main>
${texts.back && `<a href="${escapeHtml(backUrl)}">${renderText(texts.back)}</a>`}
<h1>${renderText(texts.title)}</h1>
${content}
</main>
</html>
`

export const renderVisitorPage = (settings: PageSettings): string =>
  renderPage(renderMessage(settings.texts.notLoggedIn), settings)

/** Renders a device, or the outcome of its logout. The row of a device that has gone in another way stays empty. */
const renderRows = (rows: readonly DeviceRow[], list: DeviceList, settings: PageSettings): string[] =>
  rows.map((row, index) => {
    const session = list.sessions.find(({ handle }) => tagOf(handle) === row)
    if (session) return renderDevice(session, list, rows, settings)
    const outcome = OUTCOMES.find((name) => name === row && name !== 'endedOthers')
    return `<li>${renderMessage(outcome ? settings.texts[outcome] : '', index === list.outcomeRow)}</li>`
  })

export const renderDevicesPage = (list: DeviceList, settings: PageSettings): string => {
  const { sessions, current, outcome } = list
  const hasOthers = sessions.length > 1
  // The rows and the outcome come from the URL, which may be older than the latest login. Then only a warning remains.
  const rows = list.rows && hasRowForEach(list.rows, sessions) ? list.rows : undefined
  const isOutdated = outcome === 'ended' || (outcome === 'endedOthers' && hasOthers)
  const content = `${outcome && !rows && !isOutdated ? renderMessage(settings.texts[outcome]) : ''}
<ul>
${renderRows(rows ?? rowsOf(sessions, current), list, settings).join('\n')}
</ul>
${hasOthers || outcome === 'notListed' ? renderButton('end=others', settings.texts.endOthers) : ''}`
  return renderPage(content, settings)
}
