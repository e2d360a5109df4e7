/** A former command, which names its replacement. */
process.stderr.write('This command is now `npm run bench -- --only database`, which starts PostgreSQL by itself.\n')
process.exit(2)
