/** Finds labels that cover each other in a page. */
import type { Page } from 'playwright-core'

/** Runs in the page. Compares every line of visible text, and the whole box of badges, buttons and cards. */
const FIND = `(() => {
  const boxes = [...document.querySelectorAll('.badge, .figure, .shop, button, input')].map((element) => ({
    element, box: element.getBoundingClientRect(),
  }))
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT)
  while (texts.nextNode()) {
    const range = new Range()
    range.selectNode(texts.currentNode)
    for (const { left, right, top, height } of range.getClientRects())
      boxes.push({
        element: texts.currentNode.parentElement,
        box: { left, right, top: top + height / 4, bottom: top + (3 * height) / 4 },
      })
  }
  // Text for screen readers only.
  const isClipped = (each) => each && (getComputedStyle(each).clipPath === 'inset(50%)' || isClipped(each.parentElement))
  const shown = boxes.filter(({ element, box }) => {
    const list = element.closest('.writes ul')?.getBoundingClientRect()
    const isScrolledOut = list && (box.bottom > list.bottom || box.top < list.top)
    return element.checkVisibility() && !isClipped(element) && !isScrolledOut
  })
  const cross = (a, b) =>
    Math.min(a.right, b.right) - Math.max(a.left, b.left) > 0.5 && Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > 0.5
  return shown.flatMap((a, at) => shown.slice(at + 1)
    .filter((b) => !a.element.contains(b.element) && !b.element.contains(a.element) && cross(a.box, b.box))
    .map((b) => a.element.textContent + ' | ' + b.element.textContent))
})()`

/** The texts of each pair that overlaps. */
export const overlapsIn = (page: Page): Promise<string[]> => page.evaluate(FIND)
