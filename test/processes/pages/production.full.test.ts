/** Follows docs/operations/one-machine.md and backup.md, with their app and their commands. */
import { expect, it } from 'vitest'
import { APPS, BACKUP_PAGE, Machine, Network, ONE_MACHINE } from '#support/pages/regional-shop.js'
import { commandOf } from '#support/pages/snippets.js'

it('[README-1] on one machine, the app prints no warning, and a cart survives the stop of an instance, and the restore of a second backup', async () => {
  const machine = await Machine.create('eu', await Network.create())
  const sojourn = (command: string) =>
    machine.shell(commandOf(command === 'status' ? ONE_MACHINE : BACKUP_PAGE, command))
  await machine.install(APPS.oneMachine)
  await machine.start()
  await machine.keeper()
  const status = await sojourn('status')
  expect(status.match(/ app +ready +none: standby/g), status).toHaveLength(2)

  const [first, second] = machine.instances
  const { cookie } = await first!.send('/cart/tea', { user: '', cookie: '' })
  const shopper = { user: '', cookie }
  await sojourn('backup')
  await machine.stop([0])
  await second!.send('/cart/milk', shopper)
  await sojourn('backup')
  await machine.stop([1])
  expect(machine.printed).toBe('')

  await machine.shell('mv /var/lib/shop/sessions old\ncp "$(ls eu-*.backup | tail -1)" eu.backup')
  await sojourn('restore')
  await machine.start()
  const shown = await machine.balance()!.send('/cart/honey', shopper)
  expect(shown).toMatchObject({ user: null, cart: ['tea', 'milk', 'honey'] })
})
