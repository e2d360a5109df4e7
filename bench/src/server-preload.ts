/** Loaded into `sojourn serve`, so that it can be profiled, and ends with the benchmark. */
import { answerCalls } from './child.js'

answerCalls({})
