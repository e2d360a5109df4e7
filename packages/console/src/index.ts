/** The entry point of `@sojourn/console`, which serves the built files of the web console and the demo page. */
export { pageAnswer } from './pages.js'
