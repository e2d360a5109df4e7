/**
 * A Docsify plugin that scrolls as a browser does in a static site: to the anchor of a new address, and to the previous
 * position after a reload or Back. Docsify scrolls only after a click on a link, and the browser cannot restore a
 * position, because a page is rendered after it has loaded. So each entry of the history keeps its position as its state.
 */

/** Safari refuses more than 100 changes of the history in ten seconds. */
const SAVE_DELAY_MS = 120

/** `navigate`: a click on a link. `history`: any other change of the address. Undefined: the first page. */
type Source = 'navigate' | 'history' | undefined

interface DocsifyInstance {
  readonly router: { normalize(): void }
  /** Runs when the page of a new address is rendered. It scrolls unless the source is `history`. */
  onNavigate(source: Source, focusTarget?: unknown): void
}

const savedPosition = (): number | undefined => history.state?.scrollY

const restore = async (top: number): Promise<void> => {
  const { href } = location
  // The pictures above the position need their height first.
  await Promise.allSettled(Array.from(document.images, (image) => image.decode()))
  if (location.href === href) scrollTo({ top })
}

export const scrolling = (hooks: { mounted(run: () => void): void }, docsify: DocsifyInstance): void => {
  history.scrollRestoration = 'manual'
  /** The address of the rendered page. */
  let shownHref: string | undefined
  let timer: number | undefined
  addEventListener('scroll', () => {
    clearTimeout(timer)
    timer = window.setTimeout(() => location.href === shownHref && history.replaceState({ scrollY }, ''), SAVE_DELAY_MS)
  })

  // Docsify replaces each entry of the history to normalize its address, which drops the state.
  const firstState = history.state
  hooks.mounted(() => {
    history.replaceState(firstState, '')
    const normalize = docsify.router.normalize.bind(docsify.router)
    docsify.router.normalize = () => /^#\/[^#]*$/.test(location.hash) || normalize()
  })

  const onNavigate = docsify.onNavigate.bind(docsify)
  docsify.onNavigate = (source, focusTarget) => {
    shownHref = location.href
    const top = source === 'navigate' ? undefined : savedPosition()
    if (top === undefined) return onNavigate(source && 'navigate', focusTarget)
    onNavigate('history')
    void restore(top)
  }
}
