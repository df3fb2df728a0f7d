/** Number of topic colours in the style sheet. */
const COLOURS = 10;
/** Limit of the topics whose colours are remembered, since publishers may use any number of topics. */
const TOPICS_MAX = 1000;
const STORAGE = "tidings-colours";

let colours = new Map<string, number>(readColours());

/** The colour of a topic: chosen by its hash, or the next one that the fewest topics use. The browser remembers it, since
 * it depends on the topics before. */
export function colourOf(topic: string): number {
  const known = colours.get(topic);
  if (known !== undefined) return known;
  const preferred = hash(topic) % COLOURS;
  if (colours.size >= TOPICS_MAX) return preferred;
  // Another tab may have chosen the colour meanwhile.
  colours = new Map([...readColours(), ...colours]);
  const colour = colours.get(topic) ?? leastUsed(preferred);
  colours.set(topic, colour);
  storeColours();
  return colour;
}

/** The topic that a user means, in any case: `deploy` means `Deploy`. Knows the topics that have been shown before. */
export function findTopic(name: string): string | undefined {
  if (colours.has(name)) return name;
  const plain = name.toLowerCase();
  return [...colours.keys()].find((topic) => topic.toLowerCase() === plain);
}

/** FNV-1a. */
function hash(text: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < text.length && at < 64; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  return hash >>> 0;
}

/** The first colour from `preferred` on that the fewest topics have. */
function leastUsed(preferred: number): number {
  const uses = new Array<number>(COLOURS).fill(0);
  for (const colour of colours.values()) uses[colour]!++;
  const fewest = Math.min(...uses);
  let colour = preferred;
  while (uses[colour]! > fewest) colour = (colour + 1) % COLOURS;
  return colour;
}

function readColours(): [string, number][] {
  try {
    const stored = JSON.parse(localStorage.getItem(STORAGE) ?? "[]") as [string, number][];
    return stored.filter(
      ([topic, colour]) => typeof topic === "string" && Number.isInteger(colour) && colour >= 0 && colour < COLOURS,
    );
  } catch {
    // The browser stores nothing for this page, or something else wrote the item.
    return [];
  }
}

function storeColours(): void {
  try {
    localStorage.setItem(STORAGE, JSON.stringify([...colours]));
  } catch {
    // Then the colours last until the page is reloaded.
  }
}
