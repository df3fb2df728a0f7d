# make; make install PREFIX=/usr; make test TIDINGS_BIN=…/tidings
PREFIX ?= /usr/local
LIBDIR ?= $(PREFIX)/lib
CFLAGS ?= -O2 -g
WARNINGS = -std=c11 -Wall -Wextra -Wshadow -Wpedantic
VERSION = 1.0.0
BUILD ?= build
# On macOS, programs contain the library.
SHARED = $(if $(filter Darwin,$(shell uname)),,libtidings.so)
DESCRIBE = sed 's|@PREFIX@|$(PREFIX)|; s|@LIBDIR@|$(LIBDIR)|; s|@VERSION@|$(VERSION)|' tidings.pc.in

all: $(BUILD)/libtidings.a $(SHARED:%=$(BUILD)/%) $(BUILD)/tidings.pc

$(BUILD)/tidings.o: tidings.c tidings.h
	@mkdir -p $(BUILD)
	$(CC) $(CFLAGS) $(WARNINGS) -fPIC -c tidings.c -o $@

$(BUILD)/libtidings.a: $(BUILD)/tidings.o
	$(AR) rcs $@ $<

# The 0 is the version of the binary interface, not of tidings: it changes only if programs must be linked again.
$(BUILD)/libtidings.so: $(BUILD)/tidings.o
	$(CC) $(LDFLAGS) -shared -Wl,-soname,libtidings.so.0 $< -o $@ -pthread

$(BUILD)/tidings.pc: tidings.pc.in Makefile
	@mkdir -p $(BUILD)
	$(DESCRIBE) > $@

# `make install` can have another PREFIX than `make` had, so it writes its own tidings.pc.
install: all
	install -d $(DESTDIR)$(PREFIX)/include $(DESTDIR)$(LIBDIR)/pkgconfig
	install -m 644 tidings.h $(DESTDIR)$(PREFIX)/include
	install -m 644 $(BUILD)/libtidings.a $(DESTDIR)$(LIBDIR)
	$(DESCRIBE) > $(DESTDIR)$(LIBDIR)/pkgconfig/tidings.pc
	chmod 644 $(DESTDIR)$(LIBDIR)/pkgconfig/tidings.pc
ifneq ($(SHARED),)
	install -m 755 $(BUILD)/$(SHARED) $(DESTDIR)$(LIBDIR)/$(SHARED).$(VERSION)
	ln -sf $(SHARED).$(VERSION) $(DESTDIR)$(LIBDIR)/$(SHARED).0
	ln -sf $(SHARED).0 $(DESTDIR)$(LIBDIR)/$(SHARED)
endif

# Runs the tests with a real agent, without a sanitizer and with each one.
test: test-plain test-address test-thread

SOURCES = test/test.c tidings.c tidings.h
COMPILE_TEST = @mkdir -p $(BUILD); $(CC) -g -O1 $(WARNINGS) test/test.c tidings.c -pthread

test-plain: $(SOURCES)
	$(COMPILE_TEST) -o $(BUILD)/$@
	$(BUILD)/$@

test-address: $(SOURCES)
	$(COMPILE_TEST) -fsanitize=address,undefined -fno-sanitize-recover=all -o $(BUILD)/$@
	$(BUILD)/$@

test-thread: $(SOURCES)
	$(COMPILE_TEST) -fsanitize=thread -o $(BUILD)/$@
	TSAN_OPTIONS=halt_on_error=1 $(BUILD)/$@ --no-fork

clean:
	rm -rf $(BUILD)

.PHONY: all install test test-plain test-address test-thread clean
