/** The error with which a server refuses a setting. */
import { SojournError } from '@sojourn/core/internal'

/** Unlike `refuseOption`, it does not prefix the message with the name of the setting. */
export const optionError = (option: string, message: string): SojournError =>
  new SojournError('INVALID_OPTION', message, { option })
