/** Declares the commands that inspect and change a cluster of regions: `status`, `top`, `verify` and `region`. */

import { systemClock, systemPause } from '@sojourn/core/internal'
import { createAdminClients } from '../admin/admin-client.js'
import { ADMIN_FLAGS } from '../flags/admin-flags.js'
import { countFlag, durationFlag, QUIET_FLAG, switchFlag, textFlag, usageError } from '../flags/flags.js'
import { changeRegions } from '../operations/region.js'
import { showStatus, showTop } from '../status/status.js'
import { verify } from '../status/verify.js'
import { adminCommand } from './admin-command.js'
import { command } from './command.js'

const REAL_TIME = { clock: systemClock, pause: systemPause }

export const status = adminCommand({
  name: 'status',
  about: 'Show regions, their links and replication lag',
  flags: {
    watch: switchFlag('Refresh the status until Ctrl-C'),
    interval: durationFlag({ about: 'With --watch, how often to refresh', default: '2s' }),
    times: countFlag({ about: 'With --watch, how many times to refresh (default: until Ctrl-C)' }),
  },
  example: { line: 'sojourn status --watch', does: 'Show a live table of the regions, and the lag of each link' },
  run: ({ flags, out }, clients) => {
    if (flags.times !== undefined && !flags.watch)
      throw usageError('times', '--times needs --watch. Give both, or neither')
    return showStatus(clients, { intervalMs: flags.interval, times: flags.watch ? flags.times : 1 }, out)
  },
})

export const top = adminCommand({
  name: 'top',
  about: 'Show calls, errors and traffic per second',
  flags: {
    interval: durationFlag({ about: 'How often to refresh', default: '1s' }),
    times: countFlag({ about: 'How many times to refresh (default: until Ctrl-C)' }),
  },
  example: {
    line: 'sojourn top --times 1',
    does: 'Measure calls, errors and bytes for one second, and print one table',
  },
  run: ({ flags, out }, clients) =>
    showTop(clients, { intervalMs: flags.interval, times: flags.times, ...REAL_TIME }, out),
})

export const verifyCommand = adminCommand({
  name: 'verify',
  about: 'Compare the records of all regions',
  flags: {
    ...QUIET_FLAG,
    wait: durationFlag({
      about: 'How long to wait for in-flight commits before reporting a difference',
      default: '10s',
    }),
    repair: switchFlag('First make every region compare all keys with its peers and repair the records that differ'),
  },
  example: {
    line: 'sojourn verify --repair',
    does: 'Repair records that differ, and exit with 0 once all regions match',
  },
  run: ({ flags, out }, clients) => verify(clients, { waitMs: flags.wait, repair: flags.repair, ...REAL_TIME }, out),
})

const regionAdd = command({
  name: 'add',
  about: 'Add a region to the cluster',
  arguments: [
    { name: 'region', about: 'The name of the region' },
    { name: 'url', about: 'The address of its peer listener (ws:// or wss://), or null if it only connects outward' },
  ],
  flags: {
    ...ADMIN_FLAGS,
    adminUrl: textFlag({ about: 'The address of its admin listener, for status and verify' }, '<url>'),
    force: switchFlag('Add the region even if its address is unreachable'),
  },
  example: {
    line: 'sojourn region add sa wss://sessions.sa.example.net:7400',
    does: 'Connect to sa, count it in majorities, and tell the other regions',
  },
  run: ({ args: [region, url], flags, env, out }) => {
    const { adminUrl: admin, force } = flags
    const request = {
      call: 'add' as const,
      region: region!,
      url: url === 'null' ? null : url!,
      ...(admin && { admin }),
      ...(!force && { check: true }),
    }
    return changeRegions(createAdminClients(flags, env)[0], request, out)
  },
})

const regionRemove = command({
  name: 'remove',
  about: 'Remove a region from the cluster',
  arguments: [{ name: 'region', about: 'The name of the region' }],
  flags: ADMIN_FLAGS,
  example: {
    line: 'sojourn region remove sa',
    does: 'Disconnect the other regions from sa, and stop counting it in majorities',
  },
  run: ({ args, flags, env, out }) =>
    changeRegions(createAdminClients(flags, env)[0], { call: 'remove', region: args[0]! }, out),
})

export const region = {
  name: 'region',
  about: 'Add or remove regions in a running cluster, one at a time',
  commands: [regionAdd, regionRemove],
}
