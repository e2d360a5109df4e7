/** Renders the HTML page that lists a user's devices, each with a logout button. It works without JavaScript. */
import type { SubjectSession } from '@sojourn/core'
import { deviceName } from '@sojourn/core/internal'

/** All texts on the page. Apps can override them to translate it. */
export const TEXTS = {
  title: 'Where you are logged in',
  thisDevice: 'This device',
  unknownDevice: 'Unknown device',
  lastUsed: 'Last used',
  end: 'Log out',
  endOthers: 'Log out all other devices',
}

export type DeviceTexts = typeof TEXTS

export interface PageOptions {
  readonly sessions: readonly SubjectSession[]
  /** The handle of the session that is viewing the page. */
  readonly current: string
  readonly now: number
  /** A language tag, such as `en`. */
  readonly language: string
  readonly texts: DeviceTexts
}

const ENTITIES: { readonly [character: string]: string } = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
}
const escapeHtml = (text: string): string => text.replace(/[&<>"']/g, (character) => ENTITIES[character]!)

const UNITS = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
] as const

/** Formats a time relative to now, which avoids the need for the user's time zone. */
const formatTimeAgo = (time: number, now: number, language: string): string => {
  const format = new Intl.RelativeTimeFormat(language, { numeric: 'auto' })
  const elapsedMs = Math.max(0, now - time)
  const [unit, unitMs] = UNITS.find(([, size]) => elapsedMs >= size) ?? ['second', 1_000]
  return format.format(-Math.floor(elapsedMs / unitMs), unit)
}

/** Renders a logout button. @param label its accessible name, by which a screen reader tells the buttons apart */
const renderButton = (query: string, text: string, label = text): string =>
  `<form method="post" action="?${escapeHtml(query)}"><button aria-label="${escapeHtml(label)}">${escapeHtml(text)}</button></form>`

const renderDevice = (session: SubjectSession, { current, now, language, texts }: PageOptions): string => {
  const { handle, device, lastUsedAt, region } = session
  const isCurrent = handle === current
  const name = device ? deviceName(device) : texts.unknownDevice
  const lastUsedHtml = `${escapeHtml(texts.lastUsed)} <time datetime="${new Date(lastUsedAt).toISOString()}">${escapeHtml(formatTimeAgo(lastUsedAt, now, language))}</time>`
  return `<li>
<h2>${escapeHtml(name)}</h2>
<p>${isCurrent ? `<strong>${escapeHtml(texts.thisDevice)}</strong> · ` : ''}${lastUsedHtml}${region ? ` · ${escapeHtml(region)}` : ''}</p>
${renderButton(`end=${handle}`, texts.end, `${texts.end}: ${name}`)}
</li>`
}

export const STYLE = `:root{color-scheme:light dark;font:16px/1.5 system-ui,sans-serif}
body{max-width:40rem;margin:2rem auto;padding:0 1rem}
ul{list-style:none;padding:0}
li{display:grid;grid-template-columns:1fr auto;align-items:center;gap:0 1rem;padding:.75rem 0;border-bottom:1px solid #8884}
h1{font-size:1.5rem}
h2{font-size:1rem;margin:0;overflow-wrap:anywhere}
p{margin:0;grid-column:1}
li form{grid-column:2;grid-row:1/3}
button{font:inherit;padding:.4rem .8rem}`

export const renderDevicesPage = (options: PageOptions): string => {
  const { sessions, language, texts } = options
  return `<!doctype html>
<html lang="${escapeHtml(language)}">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>${escapeHtml(texts.title)}</title>
<style>${STYLE}</style>
<h1>${escapeHtml(texts.title)}</h1>
<ul>
${sessions.map((session) => renderDevice(session, options)).join('\n')}
</ul>
${sessions.length > 1 ? renderButton('end=others', texts.endOthers) : ''}
</html>
`
}
