/** A former command, which names its replacement. */
process.stderr.write('This command is now `npm run bench -- --only SUITE --profile DIR`. `--help` lists the suites.\n')
process.exit(2)
