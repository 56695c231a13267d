// Returns to the same place on a page after Back, Forward or a reload. The browser cannot, because the data arrives later.

/** How long the parts of a view may take to arrive after its first data. */
const SETTLE_MS = 3000;

/** @type {{top: number, until?: number} | undefined} The position to return to. `until` is set when the first data is drawn. */
let target;

const isRestoring = () => target !== undefined && performance.now() < (target.until ?? Infinity);

/** @returns {number | undefined} The position of the current entry of the history, if the user has been there. */
export const storedScroll = () => history.state?.scroll;

/** @param {number | undefined} top */
export function expectScroll(top) {
  target = top === undefined ? undefined : { top };
}

/** Called after each drawing. A page grows as its parts arrive, so the first attempt may fall short, or be pushed away. */
export function restoreScroll() {
  if (!target || !isRestoring()) return;
  target.until ??= performance.now() + SETTLE_MS;
  scrollTo(0, target.top);
  if (target.top === 0) target = undefined;
}

function store() {
  if (!isRestoring()) history.replaceState({ scroll: scrollY }, "");
}

history.scrollRestoration = "manual";
addEventListener("scrollend", store);
for (const event of ["wheel", "touchmove", "pointerdown", "keydown"]) {
  addEventListener(event, () => target?.until && expectScroll(undefined), { capture: true, passive: true });
}
// A click can come before the scrolling has ended, and some browsers never send "scrollend".
addEventListener("click", () => {
  if (target?.until) expectScroll(undefined);
  store();
}, { capture: true });
