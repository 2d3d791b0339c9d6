/**
 * Keeps the keyboard focus in the page's content if the focused control is removed.
 *
 * The focus moves to the content. If a control with the same `data-focus` attribute appears before
 * the user moves the focus, that control receives it.
 *
 * @module
 */

/** `content` must be focusable. Returns a function that ends the effect. */
export function keepFocusIn(content: HTMLElement): () => void {
  let control: HTMLElement | null = null;
  let awaitedName: string | undefined;
  const remember = ({ target }: FocusEvent): void => {
    if (target === content) return;
    control = target instanceof HTMLElement && content.contains(target) ? target : null;
    awaitedName = undefined;
  };
  const observer = new MutationObserver(() => {
    if (control?.isConnected === false) {
      awaitedName = control.dataset["focus"];
      control = null;
      content.focus({ preventScroll: true });
    }
    if (awaitedName === undefined) return;
    content.querySelector<HTMLElement>(`[data-focus="${awaitedName}"]`)?.focus({
      preventScroll: true,
    });
  });
  observer.observe(content, { childList: true, subtree: true });
  addEventListener("focusin", remember);
  return () => {
    observer.disconnect();
    removeEventListener("focusin", remember);
  };
}
