/** The size limits for the details of a login, which option rules, records and the client protocol share. */

/** The limits of stored texts, in bytes of UTF-8. */
export const MAX_DEVICE_BYTES = 256
export const MAX_ACR_BYTES = 256
export const MAX_AMR = 16
export const MAX_AMR_BYTES = 64
/** The limits for the session id of an identity provider and for subjects, in UTF-16 code units. */
export const MAX_SID_CHARS = 512
export const MAX_SUBJECT_CHARS = 256

/**
 * When a deleted Redis or Memcached key is set again, its new session is found through a subject with this prefix.
 * Such a subject is not a user, so it needs no `subjectKey`.
 */
export const KEY_SUBJECT = '\0key:'

/**
 * The sessions of unstorage's and Better Auth's keys have ids that end with this and a digit. Anybody who
 * knows a key can compute such an id, so no cookie may present one.
 */
export const KEY_DEVICE_PREFIX = 'sojourn-key-'
