#!/usr/bin/env node
// The command has moved to @sojourn/cli. This forwards to it, for those who installed this package for the command.
import('@sojourn/cli').then(
  ({ main }) => main(process.argv),
  (error) => {
    if (error.code !== 'ERR_MODULE_NOT_FOUND') throw error
    console.error('The command sojourn is in another package: npm install @sojourn/cli')
    process.exitCode = 1
  },
)
