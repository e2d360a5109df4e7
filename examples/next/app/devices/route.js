import { devicesHandler } from 'sojourn/devices'
import { getSession, sessions } from '../../sessions.js'

const answerDevices = devicesHandler({ sessions })

export const GET = async (request) => answerDevices(request, await getSession())
export const POST = GET
