name: Something is wrong
description: Sojourn does not behave as the manual, the specification or a docstring says
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        A weakness that somebody could use does not belong here: see SECURITY.md.
        Leave out session ids, secrets, tokens and the data of sessions.
  - type: textarea
    id: happened
    attributes:
      label: What happened
      description: The code of the error and its whole message, what the log says, and what a `fault` event says.
    validations:
      required: true
  - type: textarea
    id: expected
    attributes:
      label: What should have happened
      description: The page, or the ID of the rule in SPEC.md, that says so.
    validations:
      required: true
  - type: textarea
    id: again
    attributes:
      label: How to see it again
      description: A script, a failing test, or a seed of `npm run sim` or `npm run nemesis`.
    validations:
      required: true
  - type: input
    id: versions
    attributes:
      label: Versions
      description: Sojourn, Node.js, the operating system; in which form it runs (embedded replica, server and client).
    validations:
      required: true
  - type: textarea
    id: regions
    attributes:
      label: Regions
      description: How many, how they are linked, and what `sojourn status --json` or `replica.status()` says.
    validations:
      required: false
