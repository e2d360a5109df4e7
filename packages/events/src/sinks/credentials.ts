/**
 * Reads the passwords and certificates of broker sinks. Files are read for each connection, so that a sink picks up
 * rotated credentials.
 */
import type { SettingsOf } from '@sojourn/core/internal'
import { readText } from '@sojourn/net'
import type { BROKER_OPTIONS } from './options.js'
import type { BrokerUrl } from './url.js'

type BrokerSettings = Partial<SettingsOf<typeof BROKER_OPTIONS>>

export const passwordOf = (
  url: BrokerUrl,
  { password = url.password, passwordFile }: BrokerSettings,
): string | undefined => (passwordFile === undefined ? password : readText(passwordFile, 'passwordFile').trim())

export const usesTls = ({ tls, caFile, certFile }: BrokerSettings): boolean => Boolean(tls || caFile || certFile)

export const certificatesOf = ({ caFile, certFile, keyFile }: BrokerSettings) => ({
  ...(caFile !== undefined && { ca: readText(caFile, 'caFile') }),
  ...(certFile !== undefined && { cert: readText(certFile, 'certFile') }),
  ...(keyFile !== undefined && { key: readText(keyFile, 'keyFile') }),
})
