// The scenario as text, with what is wrong with it under the line that is wrong.

/** @typedef {{ line: number, column: number, message: string }} Mistake */

export class Editor {
  /** @type {Mistake | null} */
  mistake = null;
  /** Whether the visitor has typed since the last call of `changed`. */
  isTyping = false;
  /** Whether the text is not that of the run: it has a mistake, or has not run yet. */
  isAhead = false;

  /**
   * @param {HTMLTextAreaElement} input
   * @param {HTMLElement} mark is laid over it
   * @param {(text: string) => void} changed is called once the visitor has stopped typing for a
   *   moment
   */
  constructor(input, mark, changed) {
    this.input = input;
    this.mark = mark;
    let pause = 0;
    input.addEventListener("input", () => {
      clearTimeout(pause);
      this.isTyping = this.isAhead = true;
      pause = setTimeout(() => {
        this.isTyping = false;
        changed(input.value);
      }, 400);
    });
    input.addEventListener("scroll", () => this.place());
  }

  /**
   * Shows a text, unless the visitor is typing. If it is there already, the cursor stays where it
   * is.
   * @param {string} text
   */
  show(text) {
    if (!this.isTyping && this.input.value !== text) this.input.value = text;
    this.accept();
  }

  /** Notes that the text has run, unless the visitor has typed more since. */
  accept() {
    this.isAhead = this.isTyping;
    this.blame(null);
  }

  /** @param {Mistake | null} mistake */
  blame(mistake) {
    this.mistake = mistake;
    this.mark.hidden = !mistake;
    this.input.setAttribute("aria-invalid", String(Boolean(mistake)));
    if (!mistake) return;
    this.isAhead = true;
    this.mark.textContent = `${" ".repeat(mistake.column - 1)}▲ ${mistake.message}`;
    const { scrollTop, clientHeight } = this.input;
    const top = mistake.line * this.lineHeight();
    if (top < scrollTop || top > scrollTop + clientHeight - 60)
      this.input.scrollTop = top - clientHeight / 2;
    this.place();
  }

  /** Puts the mark under the line that it is about. */
  place() {
    if (!this.mistake) return;
    const { scrollTop, scrollLeft } = this.input;
    this.mark.style.transform =
      `translate(${-scrollLeft}px, ` + `${this.mistake.line * this.lineHeight() - scrollTop}px)`;
  }

  lineHeight() {
    return parseFloat(getComputedStyle(this.input).lineHeight);
  }
}
