/** What an operator does on the console's pages. */
import type { Page } from 'playwright-core'

export const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click()

export const visit = (page: Page, name: string) => page.getByRole('link', { name, exact: true }).click()

export const see = (page: Page, text: string | RegExp) =>
  page.getByText(text).filter({ visible: true }).first().waitFor()

export const card = (page: Page, name: string) => page.getByRole('region', { name, exact: true })

export const enter = async (page: Page, label: string, text: string) => {
  await page.getByLabel(label).fill(text)
  await page.keyboard.press('Enter')
}

export const search = (page: Page, text: string) => enter(page, 'Subject, handle or session id', text)
