import { register } from 'prom-client'
import { registerMetrics } from 'sojourn/metrics'
import { sessions } from './sessions.js'

registerMetrics(await sessions(), register)
