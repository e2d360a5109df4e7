/** The line icons of the demo page. They are hidden from screen readers, because the text beside them says the same. */

const PATHS = {
  tea: 'M4 10h13v4a6 6 0 0 1-6 6h-1a6 6 0 0 1-6-6zM17 11h2a2.5 2.5 0 0 1 0 5h-2M8 3.5v3M13 3.5v3',
  honey: 'M7 3h10v4H7zM8 7c-5 4-4 14 0 14h8c4 0 5-10 0-14M12 11c-3.5 4-1.5 6 0 6s3.5-2 0-6',
  session: 'M12 4a4 4 0 1 0 .01 0M4.5 21c1-8 14-8 15 0',
  logout: 'M10 4H5v16h5M10 12h11M17 8l4 4-4 4',
  cut: 'M6 4a3 3 0 1 0 .01 0M6 14a3 3 0 1 0 .01 0M8.5 9 21 18M8.5 15 21 6',
  heal: 'M2 12h5M17 12h5M12 7a5 5 0 1 0 .01 0M12 7v10',
  confirmation: 'M4 13l5 5L20 7',
  renewal: 'M20 12a8 8 0 1 1-3-6.2M18 2v4.5h-4.5',
  tombstone: 'M6 21V9a6 6 0 0 1 12 0v12M3 21h18M10 10h4M10 14h4',
  power: 'M12 3v8M7 7a8 8 0 1 0 10 0',
}

export const Icon = ({ name }: { readonly name: keyof typeof PATHS }) => (
  <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
    <path d={PATHS[name]} />
  </svg>
)
