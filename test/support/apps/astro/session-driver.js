import { openRegion } from 'sojourn'
import { sojournDriver } from 'sojourn/unstorage'

const { SUBJECT_KEY = 'for trying it out on this machine only' } = process.env
const sessions = () => openRegion({ region: 'eu', location: './data/eu', subjectKey: SUBJECT_KEY })

export default () => sojournDriver({ sessions, deletedFor: '1m' })
