/** The command that writes the figures of bench/results into the pages. */
import { PAGES, writePages } from './pages.js'

writePages()
process.stdout.write(`${PAGES.join(', ')} show the figures of bench/results\n`)
