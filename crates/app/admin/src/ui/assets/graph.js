// The graph uses native scrolling. The buttons and Ctrl+wheel zoom, and the arrow keys follow edges.
addEventListener('DOMContentLoaded', () => {
  // Its ID keeps this element through updates.
  const graph = one('.graph');
  if (!graph) return;
  const size = () => one('svg', graph).viewBox.baseVal, nodes = () => all('.node', graph), edges = () => all('.edge', graph);

  let scale = 1;
  function zoom(to, x = graph.clientWidth / 2, y = graph.clientHeight / 2) {
    const next = Math.min(3, Math.max(.05, to)), left = (graph.scrollLeft + x) * next / scale - x, top = (graph.scrollTop + y) * next / scale - y;
    scale = next;
    root.style.setProperty('--zoom', scale);
    graph.scrollTo(left, top);
  }
  on('click', '[data-zoom]', ({ dataset: { zoom: by } }) => {
    zoom(by === 'fit' ? Math.min(graph.clientWidth / size().width, innerHeight * .8 / size().height) : scale * by);
  });
  graph.addEventListener('wheel', event => {
    if (!event.ctrlKey) return;
    event.preventDefault();
    const box = graph.getBoundingClientRect();
    zoom(scale * Math.exp(-event.deltaY / 300), event.clientX - box.left, event.clientY - box.top);
  }, { passive: false });

  // Highlights the paths through the hovered, focused or selected component.
  const modulesOf = id => [...id.matchAll('/')].map(slash => id.slice(0, slash.index));
  function highlight() {
    const id = (one('.node:hover', graph) ?? one('.node:focus', graph))?.dataset.id ?? graph.dataset.focus;
    const highlighted = new Set(), lines = edges();
    for (const [from, to] of id ? [['from', 'to'], ['to', 'from']] : []) {
      // The edges of a module stand for those of its contents.
      const around = modulesOf(id), reached = new Set([id, ...around]);
      for (const current of reached) {
        for (const edge of lines.filter(edge => edge.dataset[from] === current)) {
          highlighted.add(edge);
          reached.add(edge.dataset[to]);
        }
      }
      // Any other module on the path is highlighted with all its contents.
      const isInside = id => modulesOf(id).some(module => reached.has(module) && !around.includes(module));
      for (const element of all('[data-id]', graph)) if (reached.has(element.dataset.id) || isInside(element.dataset.id)) highlighted.add(element);
      for (const edge of lines) if (isInside(edge.dataset.from)) highlighted.add(edge);
    }
    for (const element of all('.node, .edge, .rate', graph)) element.classList.toggle('on', highlighted.has(element));
    one('svg', graph).classList.toggle('lit', !!id);
  }
  for (const type of ['pointerover', 'pointerleave', 'focusin', 'focusout']) graph.addEventListener(type, highlight);

  function neighbor(node, key) {
    const ends = { ArrowRight: ['from', 'to'], ArrowLeft: ['to', 'from'] }[key], here = node.getBoundingClientRect();
    if (ends) {
      let id = node.dataset.id, next;
      do { id = edges().find(edge => edge.dataset[ends[0]] === id)?.dataset[ends[1]]; next = nodes().find(other => other.dataset.id === id); } while (id && !next);
      return next;
    }
    const direction = key === 'ArrowDown' ? 1 : -1, distance = other => (other.getBoundingClientRect().top - here.top) * direction;
    return nodes().filter(other => Math.abs(other.getBoundingClientRect().left - here.left) < 2 && distance(other) > 0).sort((a, b) => distance(a) - distance(b))[0];
  }
  on('keydown', '.node', (node, event) => {
    if (!event.key.startsWith('Arrow')) return;
    event.preventDefault();
    neighbor(node, event.key)?.focus();
  });

  // Scrolls to the selected component, or else to those in the worst state. If they do not fit at a readable size, to the first.
  function reveal() {
    // Shrink the graph to fit if it is only slightly too wide.
    const natural = parseFloat(getComputedStyle(root).fontSize) / 16, fitScale = graph.clientWidth / size().width;
    zoom(fitScale > natural * .75 ? Math.min(natural, fitScale) : natural, 0, 0);

    const inState = state => all(`.node:is(${state}):not(.title)`, graph);
    const subjects = [nodes().filter(node => node.dataset.id === graph.dataset.focus), inState('.unhealthy, .exited'), inState('.degraded')].find(found => found.length);
    if (!subjects) return;
    const bounds = elements => {
      const boxes = elements.map(element => element.getBoundingClientRect()), edge = (pick, side) => pick(...boxes.map(box => box[side]));
      return new DOMRect(edge(Math.min, 'left'), edge(Math.min, 'top'), edge(Math.max, 'right') - edge(Math.min, 'left'), edge(Math.max, 'bottom') - edge(Math.min, 'top'));
    };

    // The lower part of the graph may be below the window.
    const view = graph.getBoundingClientRect(), visibleHeight = Math.min(graph.clientHeight, Math.max(200, innerHeight - view.top));
    const extent = bounds(subjects), needed = scale * .9 * Math.min(graph.clientWidth / extent.width, visibleHeight / extent.height), fits = needed >= natural * .6;
    if (fits && needed < scale) zoom(needed, 0, 0);
    const box = bounds(fits ? subjects : subjects.slice(0, 1));
    graph.scrollBy(box.left - view.left - (graph.clientWidth - box.width) / 2, box.top - view.top - (visibleHeight - box.height) / 2);
  }

  let revealed;
  function update() {
    if (revealed !== graph.dataset.focus) reveal();
    revealed = graph.dataset.focus;
    highlight();
  }
  document.addEventListener('merged', update);
  update();
});
