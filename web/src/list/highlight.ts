/** The name of the highlight in the style sheet. */
const NAME = "search";

/** Highlights the matches of patterns in elements that contain only text. The document does not change, since the browser
 * draws the highlight. */
export function highlight(elements: Iterable<Element>, patterns: RegExp[]): void {
  // Old browsers cannot do this.
  if (!("highlights" in CSS)) return;
  const ranges: Range[] = [];
  for (const { firstChild: node } of patterns.length > 0 ? elements : []) {
    if (!node?.nodeValue) continue;
    for (const pattern of patterns) {
      for (const { index, 0: found } of node.nodeValue.matchAll(pattern)) {
        const range = new Range();
        range.setStart(node, index);
        range.setEnd(node, index + found.length);
        ranges.push(range);
      }
    }
  }
  CSS.highlights.set(NAME, new Highlight(...ranges));
}
