import { devicesHandler } from 'sojourn/devices'
import { handle } from '../../hooks.server.js'

const answerDevices = devicesHandler({ sessions: handle.sessions })

export const GET = ({ request, locals }) => answerDevices(request, locals.session)
export const POST = GET
