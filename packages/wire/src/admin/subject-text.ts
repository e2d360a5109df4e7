/** Says why an operator sees no users. The console and the command line share these texts. */

/** The causes and remedies for the values of `hiddenSubject`. */
export const HIDDEN_SUBJECT_TEXTS = {
  noKey:
    "The names need the secret. While no app runs, start the command with the app's secret in SOJOURN_SECRET or --secret-file. If the app has a subjectKey, give that in SOJOURN_SUBJECT_KEY or --subject-key-file.",
  otherKey:
    'Some names were stored under another subjectKey, so a search by user misses them. Set subjectKey to the previous key, which is the previous secret if it was not set.',
}

export const LACKS_SUBJECTS_TEXT =
  'No session in this region has a user, because the app does not say who is logged in. Give its middleware or SojournStore the option “subject”.'
